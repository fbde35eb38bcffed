/**
 * Drives the planner without a database, a network or a real clock.
 */
import assert from 'node:assert/strict'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import type { Workflow } from '../../../packages/holdfast/src/model/index.ts'
import { Draft } from '../../../packages/holdfast/src/features/workflows/draft.ts'
import {
  type CallOutcome,
  recordCall,
  recordInterruptions,
  recordLocal,
  recordRollback,
} from '../../../packages/holdfast/src/features/workflows/outcomes.ts'
import { type Plan, plan } from '../../../packages/holdfast/src/features/workflows/planner.ts'
import {
  findStuckReason,
  type Progress,
  type StoredSignal,
} from '../../../packages/holdfast/src/features/workflows/progress.ts'
import { definitionOf } from '../../../packages/holdfast/src/features/workflows/releases.ts'
import { adaptProgress } from '../../../packages/holdfast/src/features/workflows/takeover.ts'
import { decodeState } from '../../../packages/holdfast/src/features/workflows/values.ts'

export const HOUR_MS = 3_600_000

const error = new HoldfastError('HF_CONNECTION_LOST', { detail: 'no response' })

const clientError = (status: number): HoldfastError =>
  new HoldfastError('HF_CALL_CLIENT_ERROR', {
    detail: `status ${status}`,
    response: { status, headers: {}, body: '', isTruncated: false },
  })

const OUTCOMES = {
  ok: { kind: 'ok', value: { room: 'r1', receipt: 'c1' } },
  refused: { kind: 'refused', refusal: { code: 'full', data: { item: 'a' } } },
  failed: { kind: 'failed', error },
  unknown: { kind: 'unknown', error },
  400: { kind: 'failed', error: clientError(400) },
  401: { kind: 'failed', error: clientError(401) },
} as const satisfies Record<string, CallOutcome>

/** How an attempt ends. A local step commits for `ok`, and is otherwise rolled back. */
export type Outcome = keyof typeof OUTCOMES

/** One workflow with the ID `t1`, which started at time 0. */
export class PlannedWorkflow {
  workflow: Workflow
  progress: Progress = { state: { id: 't1' }, version: 1, steps: [] }
  plan: Plan = {
    isFinished: false,
    actions: [],
    wakeAtMs: 0,
    timerAtMs: 0,
    isOverdue: false,
    isAtRetiredStep: false,
    needsArchive: false,
  }
  signals: readonly StoredSignal[] = []
  nowMs = 0
  cancelReason: string | undefined

  constructor(workflow: Workflow) {
    this.workflow = workflow
  }

  get stuckReason(): string {
    return findStuckReason(this.progress) ?? ''
  }

  /** The planned actions, such as `reserve` or `undo reserve`. */
  get actions(): readonly string[] {
    return this.plan.actions.map(({ path, isCompensation }) =>
      isCompensation ? `undo ${path}` : path,
    )
  }

  /** Continues as a worker does after a claim. Actions in flight count as interrupted. */
  async claim(atMs = this.nowMs): Promise<readonly string[]> {
    this.nowMs = atMs
    return this.#checkpoint(recordInterruptions)
  }

  /** Continues on another release. Returns the reason if that release cannot run the workflow. */
  async deploy(next: Workflow): Promise<string | undefined> {
    const takeover = adaptProgress(this.progress, {
      stored: definitionOf(this.workflow).outline.steps,
      current: definitionOf(next).outline.steps,
      steps: next.steps,
    })
    if (takeover.problem !== undefined) return takeover.problem
    this.progress = takeover.progress
    this.workflow = next
    await this.claim()
    return undefined
  }

  /** Ends the planned actions, and skips to the next wake time if it is within a minute. */
  async completeWith(...outcomes: readonly Outcome[]): Promise<readonly string[]> {
    const { actions } = this.plan
    assert.equal(outcomes.length, actions.length, `planned: ${this.actions.join(', ')}`)
    await this.#checkpoint(async (draft) => {
      for (const [index, { step, ...action }] of actions.entries()) {
        const outcome = outcomes[index] ?? 'ok'
        if (step.kind === 'call') await recordCall(draft, { step, ...action }, OUTCOMES[outcome])
        else if (outcome === 'ok') await recordLocal(draft, { step, ...action }, undefined)
        else recordRollback(draft, { step, ...action }, error)
      }
    })
    const isDueSoon = this.actions.length === 0 && this.plan.wakeAtMs - this.nowMs < 60_000
    return isDueSoon && !this.plan.isFinished ? this.claim(this.plan.wakeAtMs) : this.actions
  }

  /** Lets every action succeed, and returns them in order. */
  async succeed(): Promise<readonly string[]> {
    const performed: string[] = []
    while (this.actions.length > 0) {
      performed.push(...this.actions)
      await this.completeWith(...this.actions.map((): Outcome => 'ok'))
    }
    return performed
  }

  /** Stores an event of `hotel`. */
  signal(name: string, by: string): void {
    const signal = {
      event: `hotel.${name}`,
      eventId: by,
      version: 1,
      payload: { tripId: 't1', by },
    }
    this.signals = [...this.signals, signal]
  }

  async #checkpoint(change: (draft: Draft) => Promise<void> | void): Promise<readonly string[]> {
    const { workflow, progress, signals, nowMs, cancelReason } = this
    const state = await decodeState(workflow, progress)
    const now = { earliestMs: nowMs, latestMs: nowMs }
    const draft = new Draft({ workflow, id: 't1', progress, state, signals, now, random: () => 1 })
    await change(draft)
    this.plan = await plan(draft, { startedAtMs: 0, cancelReason, canAct: true })
    this.progress = JSON.parse(JSON.stringify({ ...draft.progress, state: draft.state.json }))
    this.signals = draft.signals
    const { isFinished, wakeAtMs } = this.plan
    assert.ok(isFinished || wakeAtMs < Infinity || this.stuckReason !== '', 'P5: nothing wakes it')
    return this.actions
  }
}
