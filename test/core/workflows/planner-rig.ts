/**
 * Plans one run without I/O. The test chooses the time, and the outcome of each action.
 */
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { AttemptRecord } from '../../../src/core/queue/history.ts'
import type { Journal } from '../../../src/core/workflows/journal.ts'
import {
  type Action,
  recordInterruptions,
  recordOutcome,
  type StepOutcome,
} from '../../../src/core/workflows/outcomes.ts'
import type { PendingEvent } from '../../../src/core/workflows/pending-events.ts'
import { isTransactional, type Next } from '../../../src/core/workflows/plan.ts'
import { plan } from '../../../src/core/workflows/planner.ts'
import { Replay, type ReplaySource } from '../../../src/core/workflows/replay.ts'
import { toJournal, writeCheckpoint } from '../../../src/core/workflows/stored-journal.ts'
import { encodeResult } from '../../../src/core/workflows/values.ts'
import { service } from '../../../src/services/model/service.ts'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import { database, decisions, defaults, rooms, type Steps, trips } from './rig.ts'
import { workOf } from '../../../src/services/context/service-work.ts'
import { system } from 'holdfast/services'

export const HOUR_MS = 3_600_000

/** A workflow's function. */
export type Run = (w: Steps) => Promise<unknown>

const error = new HoldfastError('HF_CONNECTION_LOST', { detail: 'the connection was lost' })

const OUTCOMES = {
  ok: { kind: 'ok', output: encodeResult({ room: 'r1', receipt: 'c1' }, 'the result') },
  number: { kind: 'ok', output: encodeResult(1, 'the result') },
  refused: { kind: 'refused', code: 'full', data: '' },
  failed: { kind: 'error', error, errorClass: 'failed', hasStarted: true, mayHaveEffect: false },
  unknown: { kind: 'error', error, errorClass: 'failed', hasStarted: true, mayHaveEffect: true },
} as const satisfies Record<string, StepOutcome>

/** How an action ends. With `pending`, it stays in flight. */
export type Outcome = keyof typeof OUTCOMES | 'pending'

/** Declares a workflow with a timeout of 24 hours, which can wait for the events of `hotel`. */
export function declare(run: Run, options: object = {}): Workflow {
  return workflow(trips, database, {
    ...defaults,
    events: decisions,
    deadline: '24h',
    ...options,
    run,
  })
}

/** Starts a run at time 0, and plans its first round. */
export async function begin(run: Run, options?: object): Promise<PlannedRun> {
  const planned = new PlannedRun(declare(run, options))
  await planned.claim()
  return planned
}

/** A run, and the actions that its worker has begun. */
export class PlannedRun {
  nowMs = 0
  cancelReason: string | null = null
  events: PendingEvent[] = []
  journal: Journal
  next: Next = { kind: 'yield' }
  pending: readonly Action[] = []
  #source: ReplaySource
  #replay: Replay | undefined
  #wakes = 0

  constructor(declared: Workflow) {
    this.#source = sourceOf(declared)
    this.journal = toJournal(JSON.stringify({ cycle: 0, timeoutMs: declared.timeoutMs }), null)
  }

  /** The names of the pending actions, such as `a` and `undo a`. */
  get actions(): string[] {
    return this.pending.map(
      ({ entry, isCompensation }) => (isCompensation ? 'undo ' : '') + entry.name,
    )
  }

  get failure(): Journal['failure'] {
    return this.journal.failure
  }

  get isFinished(): boolean {
    return this.next.kind === 'finish'
  }

  /** What the function has returned. */
  get result(): unknown {
    return this.next.kind === 'finish' && this.next.result
      ? JSON.parse(this.next.result)
      : undefined
  }

  get parkedReason(): string {
    return this.next.kind === 'park' ? this.next.reason : ''
  }

  get wakeAtMs(): number {
    return 'wakeAtMs' in this.next ? this.next.wakeAtMs : Infinity
  }

  /** Stores an event, which the next plan sees. */
  receive(type: keyof typeof decisions, by: unknown, receivedAtMs = this.nowMs): void {
    const payload = JSON.stringify({ tripId: 't1', by })
    this.events.push({ type, payload, version: 1, number: (this.#wakes += 1), receivedAtMs })
  }

  /** Lets another worker continue from the stored journal. The pending actions are interrupted. */
  claim(atMs = this.nowMs, lastClaim: AttemptRecord | null = null): Promise<string[]> {
    this.nowMs = atMs
    this.journal = toJournal(writeCheckpoint(this.journal), null)
    this.#replay = undefined
    this.pending = []
    recordInterruptions(this.journal, atMs, lastClaim)
    return this.end()
  }

  /** Lets a worker of another release claim the run. `parts` are further options of its service. */
  deploy(run: Run, options?: object, parts?: object): Promise<string[]> {
    this.#source = sourceOf(declare(run, options), parts)
    return this.claim()
  }

  /** Ends the pending actions in order, waits for a retry if nothing else is left, and returns the next actions. */
  async completeWith(...outcomes: readonly Outcome[]): Promise<string[]> {
    await this.end(...outcomes)
    const isRetrying = this.next.kind === 'suspend' && this.journal.failing.length > 0
    return isRetrying ? this.claim(this.wakeAtMs) : this.actions
  }

  /** Lets every action succeed until none is left, and returns their names. */
  async succeed(): Promise<string[]> {
    const performed: string[] = []
    while (this.pending.length > 0) {
      performed.push(...this.actions)
      await this.completeWith(...this.pending.map(() => 'ok' as const))
    }
    return performed
  }

  /** Ends the pending actions in order, and plans one round. */
  async end(...outcomes: readonly Outcome[]): Promise<string[]> {
    const { nowMs, cancelReason, events } = this
    const replay = this.#replay ?? (await Replay.of(this.#source, this.journal))
    const journal = this.journal.copy()
    const inFlight = this.pending.filter((action, index) => {
      const name = outcomes[index] ?? 'pending'
      if (name === 'pending') return !isTransactional(action)
      const times = { atMs: nowMs, durationMs: 0, jitter: 1 }
      recordOutcome(journal, { ...action, ...times, outcome: OUTCOMES[name] })
      return false
    })
    const planned = await plan(journal, replay, {
      source: this.#source,
      inbox: { wakes: this.#wakes, cancelReason, events },
      startedAtMs: 0,
      now: { earliestMs: nowMs, latestMs: nowMs },
      mayStart: true,
      isInTransaction: false,
      mayBeUndone: false,
    })
    this.journal = journal
    this.#replay = planned.replay
    this.next = planned.next
    this.pending = [...inFlight, ...planned.actions]
    this.events = events.filter(({ number }) => !journal.takenEvents.includes(number))
    return this.actions
  }
}

function sourceOf(declared: Workflow, parts?: object): ReplaySource {
  const options = { uses: [rooms], workflows: [declared], handlers: { run: () => {} }, ...parts }
  const tripsService = service(trips, database, options)
  // The planner needs none of the services that are called.
  const travel = system('travel', {
    services: [service(trips, database, { handlers: options.handlers })],
  })
  return {
    work: workOf(travel, tripsService),
    workflow: declared,
    runId: 't1',
    principal: undefined,
    tenant: '',
    input: '{"id":"t1"}',
    version: 1,
  }
}
