/**
 * The journal of one cycle of a run: an entry for each step that has begun. It does no I/O.
 * A cycle is one pass through the workflow's function. A run has one cycle, and another for each call of `w.again`.
 *
 * Entries are never modified, so a copy of the journal is a cheap draft that is discarded if it cannot be saved.
 */
import { assert } from '../base/errors/assert.ts'
import type { Code } from '../base/errors/code.ts'
import type { WorkflowChange } from '../telemetry/events.ts'
import {
  type Attempts,
  awaitsOperator,
  type Entry,
  hasEnded,
  isUnknownPivot,
  needsOutcome,
  type Payments,
  type Phase,
  type ReceivedRecord,
  type Setback,
  type StoredFailure,
  taskOf,
  type TaskState,
  TRANSITIONS,
  wasUndone,
} from './states.ts'
import { deliveryOrderOf, type EntryIndex } from './entry-index.ts'
import type { FanOutSummary } from './fan-out-progress.ts'
import type { Place } from '../encryption/values.ts'

/** The name of the entry for `onCompensated`. */
export const ON_COMPENSATED = '(onCompensated)'

/** What is known about the cycle as a whole, besides its phase. */
export interface Header extends Payments {
  readonly cycle: number
  /** When the cycle started. Missing in the first cycle, which starts with the run. */
  readonly startedAtMs?: number | undefined
  /** The longest `deadline` of the releases that have started or continued the cycle. */
  readonly timeoutMs?: number | undefined
  /** True if an earlier cycle has passed a pivot. */
  readonly hasEarlierPivot?: boolean | undefined
  /** The unsettled steps because of which the run is parked (`unsettled-steps.ts`). */
  readonly heldBy?: readonly string[] | undefined
  /** True if an earlier cycle has ended with an unsettled step. */
  readonly hasEarlierUnsettled?: boolean | undefined
  /** True if the run has stopped or ended with an unsettled step. Unless it has completed, that holds its parent. */
  readonly hasUnsettled?: boolean | undefined
  /** False if a cancellation need not put the child workflows that are at work on hold (`child-holds.ts`). */
  readonly holdsChildren?: boolean | undefined
  /** When the run has begun to wait for its parent to lift its hold. */
  readonly stoppedAtMs?: number | undefined
  /** The number of the last save that was made by a version which lifts the holds of children. */
  readonly holdingSave?: number | undefined
  /** True if a child has completed with nothing that its parent could undo. */
  readonly hasNothingToUndo?: boolean | undefined
  /** The types of the events that earlier cycles have taken (`repeated-waits.ts`). */
  readonly takenTypes?: readonly string[] | undefined
  /** The step after whose outcome `w.isNearLimit` has returned true. */
  readonly nearLimitAfter?: string | undefined
  /** The number of chunks that the steps which have succeeded have written. */
  readonly chunks?: number | undefined
  /** What the function has received as its input. */
  readonly received?: ReceivedRecord | undefined
  /** The names of the first few steps in progress. */
  readonly steps?: readonly string[] | undefined
  readonly fanOuts?: readonly FanOutSummary[] | undefined
  /** The number of failed attempts. It is kept here so that a list of runs does not read their archived entries. */
  readonly failures?: number | undefined
  readonly lastFailedAtMs?: number | undefined
  /** When an operator has last retried interrupted steps. Earlier interruptions no longer count. */
  readonly retriedAtMs?: number | undefined
  /** Increases when a step replaces its part of the output stream. */
  readonly outputEpoch?: number | undefined
  /** The parent of the cycle's spans, if the run was started outside of any span (`reporter.ts`). */
  readonly traceparent?: string | undefined
}

/** Something to report once a draft has been saved. */
export interface Notice {
  readonly change: WorkflowChange
  readonly entry?: Entry | undefined
  readonly detail?: string | undefined
  readonly code?: Code | undefined
  /** True if a step has failed for good although its last attempt was only delayed, as when it polls. */
  readonly hasWaitedTooLong?: boolean
}

/** An entry, with the setback of its step or its compensation. */
export interface Failing {
  readonly entry: Entry
  readonly setback: Setback
}

interface Contents {
  readonly header: Header
  readonly phase: Phase
  /** The journal takes it over. */
  readonly entries: EntryIndex
  /** The names of the entries that are stored in the run's row. */
  readonly recent: Iterable<string>
  readonly hasArchive: boolean
}

/** A journal, and what has changed since it was copied. */
export class Journal {
  readonly notices: Notice[] = []
  /** The numbers of the events that waits have taken. */
  readonly takenEvents: number[] = []
  /** The steps that run again. The save deletes what their earlier attempts wrote to the output stream. */
  readonly restartedSteps: string[] = []
  /** The number of chunks that each step which has just succeeded has written. */
  readonly writtenChunks: Map<string, number> = new Map()
  /** The JSON of the recent entries as they were last written, by name. Copies share it, because few entries change. */
  texts: Map<string, { readonly entry: Entry; readonly text: string }> = new Map()
  /** Where its values are stored. Without it, the journal cannot be encrypted. Copies share it. */
  place: Place | undefined
  isChanged = false
  /** True after `rewind`. An earlier execution of the function then no longer matches the journal. */
  isRewound = false
  hasArchive: boolean
  #header: Header
  #phase: Phase
  readonly #entries: EntryIndex
  readonly #recent: Set<string>

  constructor({ header, phase, entries, recent, hasArchive }: Contents) {
    this.#header = header
    this.#phase = phase
    this.#entries = entries
    this.#recent = new Set(recent)
    this.hasArchive = hasArchive
  }

  get header(): Header {
    return this.#header
  }

  get phase(): Phase {
    return this.#phase
  }

  /** Why the run is compensated. Missing while the run goes forward. */
  get failure(): StoredFailure | undefined {
    return 'failure' in this.#phase ? this.#phase.failure : undefined
  }

  /** A run that goes forward reads `active` instead (steps-read-only-active-entries in `entry-index.ts`). */
  get entries(): readonly Entry[] {
    return this.#entries.all
  }

  /** The entries for which `isActive` is true. */
  get active(): readonly Entry[] {
    return this.#entries.active
  }

  get lastFanOut(): Entry | undefined {
    return this.#entries.lastFanOut
  }

  /** The size of the results, and of the inputs of calls. */
  get bytes(): number {
    return this.#entries.bytes
  }

  get size(): number {
    return this.#entries.size
  }

  get stepCount(): number {
    return this.#entries.stepCount
  }

  /** The `order` of the latest delivery, or -1. */
  get lastOrder(): number {
    return this.#entries.lastOrder
  }

  get recentEntries(): readonly Entry[] {
    return [...this.#recent].flatMap((name) => this.get(name) ?? [])
  }

  /** The entries whose outcomes the function has received, in that order. */
  get delivered(): readonly Entry[] {
    return this.entries
      .filter(({ delivery }) => delivery.state === 'delivered')
      .toSorted((one, other) => deliveryOrderOf(one) - deliveryOrderOf(other))
  }

  /** The steps and compensations whose attempts have failed or been delayed, and that the run still needs. */
  get failing(): readonly Failing[] {
    const failing: Failing[] = []
    for (const entry of this.active) {
      const { setback } = taskOf(entry)
      if (setback !== undefined && this.#isNeeded(entry)) failing.push({ entry, setback })
    }
    return failing
  }

  #isNeeded(entry: Entry): boolean {
    if (entry.undo !== undefined) return !hasEnded(entry.undo)
    if (awaitsOperator(entry)) return this.#phase.state !== 'ended'
    return needsOutcome(entry) && (this.failure === undefined || entry.name === ON_COMPENSATED)
  }

  /** A `position` that follows all others. */
  get nextPosition(): number {
    return this.#entries.lastPosition + 1
  }

  copy(): Journal {
    const { header, phase, hasArchive } = this
    const copy = new Journal({
      header,
      phase,
      entries: this.#entries.copy(),
      recent: this.#recent,
      hasArchive,
    })
    copy.texts = this.texts
    copy.place = this.place
    return copy
  }

  get(name: string): Entry | undefined {
    return this.#entries.get(name)
  }

  /** Adds or replaces an entry, and returns the new one. The phase follows the pivots that the entries record. */
  set(before: Entry, changes: Partial<Omit<Entry, 'step'>> = {}): Entry {
    const entry = { ...before, ...changes }
    this.#entries.set(entry)
    this.#recent.add(entry.name)
    this.isChanged = true
    if (this.failure !== undefined || this.#phase.state === 'committed') return entry
    if (entry.isPivot ? entry.step.state === 'succeeded' : entry.children?.pivot === 'passed')
      this.enter({ state: 'committed' })
    else if (entry.isPivot)
      this.enter({ state: this.active.some(isUnknownPivot) ? 'pivoting' : 'reversible' })
    return entry
  }

  /** Moves a task of an entry to its next state, and returns the new entry. By default it is the task in progress. */
  move(
    entry: Entry,
    next: TaskState & Partial<Attempts>,
    which: 'step' | 'undo' = entry.undo === undefined ? 'step' : 'undo',
  ): Entry {
    const task = entry[which]
    assert(task !== undefined, 'only a compensation that has begun can move')
    assertTransition(TRANSITIONS.task, task.state, next.state)
    const { effect, input, sentAtMs, keyExpiresAtMs, setback, history } = task
    return this.set({
      ...entry,
      [which]: { effect, input, sentAtMs, keyExpiresAtMs, setback, history, ...next },
    })
  }

  /** Moves the run to its next phase. */
  enter(phase: Phase): void {
    assertTransition(TRANSITIONS.run, this.#phase.state, phase.state)
    this.#phase = phase
    this.isChanged = true
  }

  setHeader(changes: Partial<Header>): void {
    this.#header = { ...this.#header, ...changes }
    this.isChanged = true
  }

  /** Notes the chunks of a step that has just succeeded. */
  addChunks(step: string, count: number): void {
    this.writtenChunks.set(step, count)
    this.setHeader({ chunks: (this.#header.chunks ?? 0) + count })
  }

  /** Decides to compensate the run. */
  fail(failure: StoredFailure): void {
    this.enter({ state: 'compensating', failure })
    this.notices.push({ change: 'compensating', detail: failure.message })
  }

  /** Notes that a run which has failed has nothing left to compensate. */
  end(failure: StoredFailure): void {
    const hasUndone = this.entries.some(wasUndone) || hasEnded(this.get(ON_COMPENSATED)?.step)
    this.enter({ state: 'ended', failure, hasUndone })
  }

  /** Lets a run that has ended with a failure go forward again. `onCompensated` then runs for its next failure. */
  reopen(): void {
    this.enter({ state: 'reversible' })
    this.#entries.delete(ON_COMPENSATED)
  }

  /** Notes that the function receives the outcome of a step now, and returns the new entry. */
  deliver(entry: Entry): Entry {
    const order = this.lastOrder + 1
    return this.set(entry, { delivery: { state: 'delivered', order } })
  }

  /**
   * Takes the function back to where it waited for a step whose outcome it has received, and returns the new entry.
   *
   * The function may go another way from there, so all later and all open steps are detached. Each keeps its
   * outcome, which is delivered if the function asks for the step again. No step therefore runs twice.
   */
  rewind(to: Entry): Entry {
    for (const entry of this.entries) {
      const { delivery, kind } = entry
      if (kind === 'since' || delivery.state === 'detached') continue
      if (delivery.state !== 'delivered') this.set(entry, { delivery: { state: 'detached' } })
      else if (delivery.order > deliveryOrderOf(to))
        this.set(entry, { delivery: { state: 'detached', order: delivery.order } })
    }
    this.isRewound = true
    return this.set(to, { delivery: { state: 'pending' } })
  }

  /** Notes that the recent entries move to `hf.workflow_step`. They are lost unless this draft is saved. */
  archive(): void {
    this.#recent.clear()
    this.texts.clear()
    this.hasArchive = true
    this.isChanged = true
  }
}

function assertTransition<State extends string>(
  table: Readonly<Record<State, readonly State[]>>,
  from: State,
  to: State,
): void {
  assert(from === to || table[from].includes(to), `the state '${to}' cannot follow '${from}'`)
}
