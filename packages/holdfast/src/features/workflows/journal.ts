/**
 * The journal of one cycle of a run: an entry for each step that has begun. It does no I/O.
 * A cycle is one pass through the workflow's function. A run has one cycle, and another for each call of `w.again`.
 *
 * Entries are never modified, so a copy of the journal is a cheap draft that is discarded if it cannot be saved.
 */
import type { Code } from '../../base/errors/index.ts'
import type { AttemptRecord } from '../../execution/work/index.ts'
import type { WorkflowFailure } from '../../model/index.ts'
import type { StepKind, WorkflowChange } from '../../telemetry/index.ts'

/** The name of the entry for `onCompensated`. */
export const ON_COMPENSATED = '(onCompensated)'

/** A `WorkflowFailure` whose `data` is the text from `encodeResult`. */
export type StoredFailure = WorkflowFailure & { readonly data?: string | undefined }

/** The failed and delayed attempts of a step, or of its compensation once that has begun. */
export interface Setback {
  readonly error: string
  /** The code of that error, if an attempt has thrown it or was interrupted. */
  readonly code?: Code | undefined
  readonly failures: number
  readonly sinceMs: number
  /** The part of `retry.maxDuration` that has been used. */
  readonly retriedMs: number
  /** When the next attempt is due. Missing if only an operator can continue the step. */
  readonly retryAtMs?: number | undefined
}

/** What a `child` or a `fanOut` has started. */
export interface Children {
  /** The step's key, which each child has in its `parent`. */
  readonly key: string
  readonly started: number
  /** The number of items that could not be started. */
  readonly invalid: number
  /** True once the step has read all of its items. */
  readonly isExhausted: boolean
  /** True if completed workflows among them are compensated with this step. */
  readonly mayUndo: boolean
  /** The last item, as JSON text in this version of the child's input. */
  readonly after?: { readonly text: string; readonly version: number } | undefined
  /**
   * The run's `wakes` before the step last checked its children. It is set while the step waits for a child,
   * and the step checks again when `wakes` has changed.
   */
  readonly seenWakes?: number | undefined
  /** The step's `generation` at that check. A difference means that an operator has retried the step since. */
  readonly generation?: number | undefined
}

/** A call or its compensation, which the callee recognizes by its idempotency key. */
export interface Sent {
  /** The input as JSON text. It is stored so that every attempt sends the same one. */
  readonly input?: string | undefined
  /** When the first attempt that may have had an effect was sent. */
  readonly sentAtMs?: number | undefined
  readonly mayHaveEffect?: boolean | undefined
  /** True if the callee has responded with a business error. */
  readonly wasRefused?: boolean | undefined
}

/** One step. Times are milliseconds since the Unix epoch, by the database's clock. */
export interface Entry extends Sent {
  readonly name: string
  readonly kind: StepKind | 'since'
  /** The name of the operation that the step calls, or of the child that it starts. */
  readonly target?: string | undefined
  readonly isPivot?: boolean | undefined
  /** Set if the step can be undone: the operation, or else `'function'`. */
  readonly compensation?: string | undefined
  /** The order in which the steps began. They are compensated in the reverse order. */
  readonly position: number
  readonly startedAtMs: number
  readonly endedAtMs?: number | undefined
  /** Increases when an operator retries a step that has failed for good. */
  readonly generation?: number | undefined
  /** The end of a sleep or a wait. */
  readonly dueAtMs?: number | undefined
  /** True from before an attempt until its outcome is saved. */
  readonly isInFlight?: boolean | undefined
  /** True if the latest attempt has begun with `maxAttempts: 1`, so that only an operator may repeat it. */
  readonly startsOnlyOnce?: boolean | undefined
  /** The unsuccessful attempts of the step. */
  readonly history?: readonly AttemptRecord[] | undefined
  /** The unsuccessful attempts since its compensation has begun. */
  readonly compensationHistory?: readonly AttemptRecord[] | undefined
  /** The text from `encodeResult`, once the step has succeeded. */
  readonly output?: string | undefined
  /** True if a call's output is not a valid input of its own schema, which therefore cannot check it. */
  readonly isTransformed?: boolean | undefined
  /** Set once the step has failed for good. A call can still turn out to have an `output`. */
  readonly failure?: StoredFailure | undefined
  /** The order in which the function received the outcomes. Missing until it has received this one. */
  readonly order?: number | undefined
  /**
   * True if a replay need not reach this step. It ran in a `catch` or `finally` block after another step
   * failed, and the planner has since reopened that other step (`#reopenUncaught` in `planner.ts`).
   */
  readonly isDetached?: boolean | undefined
  readonly setback?: Setback | undefined
  readonly children?: Children | undefined
  /** Set once the compensation has begun. */
  readonly compensating?: Sent | undefined
  readonly compensatedAtMs?: number | undefined
  /** What an operator has recorded without running anything. */
  readonly assumed?: 'succeeded' | 'failed' | 'compensated' | undefined
}

/** What is known about the cycle as a whole. */
export interface Header {
  readonly cycle: number
  /** When the cycle started. Missing in the first cycle, which starts with the run. */
  readonly startedAtMs?: number | undefined
  /** The longest `timeout` of the releases that have started or continued the cycle. */
  readonly timeoutMs?: number | undefined
  /** The state of the pivot: `sent` while it may have taken effect, and `passed` once it has succeeded. */
  readonly pivot?: 'sent' | 'passed' | undefined
  /** Why the run is compensated. Missing while the run goes forward. */
  readonly failure?: StoredFailure | undefined
  /** The names of the first few steps in progress. */
  readonly steps?: readonly string[] | undefined
  /** Increases when a step replaces its part of the output stream. */
  readonly outputEpoch?: number | undefined
}

/** The `checkpoint` of a run's row. Its entries replace those with the same names in `hf.workflow_step`. */
export interface Checkpoint extends Header {
  readonly entries?: readonly Entry[]
  readonly hasArchive?: boolean
  /**
   * A hash of the checkpoint before this save archived its entries. A repeated save is recognized by the text
   * of its checkpoint (S1 in `store.ts`), and without the hash two different saves could have the same text.
   */
  readonly digest?: string
}

/** Something to report once a draft has been saved. */
export interface Notice {
  readonly change: WorkflowChange
  readonly entry?: Entry | undefined
  readonly detail?: string | undefined
  readonly code?: Code | undefined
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
  isChanged = false
  hasArchive: boolean
  #header: Header
  readonly #entries: Map<string, Entry>
  #list: readonly Entry[] | undefined
  /** The names of the entries that are stored in the run's row. */
  readonly #recent: Set<string>

  private constructor(header: Header, entries: Map<string, Entry>, recent: Iterable<string>) {
    this.#header = header
    this.#entries = entries
    this.#recent = new Set(recent)
    this.hasArchive = false
  }

  static of(checkpoint: Checkpoint, archived: readonly Entry[] = []): Journal {
    const { entries = [], hasArchive = false, digest: _digest, ...header } = checkpoint
    const all = new Map([...archived, ...entries].map((each) => [each.name, each]))
    const recent = entries.map(({ name }) => name)
    return Object.assign(new Journal(header, all, recent), { hasArchive })
  }

  get header(): Header {
    return this.#header
  }

  get entries(): readonly Entry[] {
    return (this.#list ??= [...this.#entries.values()])
  }

  get size(): number {
    return this.#entries.size
  }

  get recentEntries(): readonly Entry[] {
    return this.entries.filter(({ name }) => this.#recent.has(name))
  }

  /** The entries whose attempts have failed or been delayed, and that the run still needs. */
  get failingEntries(): readonly (Entry & { readonly setback: Setback })[] {
    const isForward = this.#header.failure === undefined
    return this.entries.filter((each): each is Entry & { setback: Setback } => {
      if (each.setback === undefined) return false
      if (each.compensating !== undefined) return each.compensatedAtMs === undefined
      return each.order === undefined && (isForward || each.name === ON_COMPENSATED)
    })
  }

  copy(): Journal {
    const copy = new Journal(this.#header, new Map(this.#entries), this.#recent)
    return Object.assign(copy, { hasArchive: this.hasArchive })
  }

  get(name: string): Entry | undefined {
    return this.#entries.get(name)
  }

  /** Adds or replaces an entry, and returns the new one. */
  set(entry: Entry, changes: Partial<Entry> = {}): Entry {
    const changed = { ...entry, ...changes }
    this.#entries.set(entry.name, changed)
    this.#list = undefined
    this.#recent.add(entry.name)
    this.isChanged = true
    return changed
  }

  setHeader(changes: Partial<Header>): void {
    this.#header = { ...this.#header, ...changes }
    this.isChanged = true
  }

  /** Decides to compensate the run. The first failure is the one that is kept. */
  fail(failure: StoredFailure): void {
    if (this.#header.failure !== undefined) return
    this.setHeader({ failure, pivot: undefined })
    this.notices.push({ change: 'compensating', detail: failure.message })
  }

  /** Returns a `position` or an `order` that follows all others. */
  next(field: 'position' | 'order'): number {
    let last = -1
    for (const entry of this.#entries.values()) last = Math.max(last, entry[field] ?? -1)
    return last + 1
  }

  /** Notes that the recent entries move to `hf.workflow_step`. */
  archive(): void {
    this.#recent.clear()
    this.hasArchive = true
  }
}

/** True if a step has an outcome, whether or not the function has received it. */
export function hasEnded(entry: Entry | undefined): entry is Entry {
  return entry !== undefined && (entry.output ?? entry.failure) !== undefined
}

/** True if a step has an effect that may have to be undone. */
export function mayNeedUndo(entry: Entry): boolean {
  return entry.compensatedAtMs === undefined && (entry.mayHaveEffect ?? entry.isInFlight) === true
}

/** Returns the number of the next attempt of a step, or of its compensation once that has begun. */
export function attemptOf({ compensating, history, compensationHistory, setback }: Entry): number {
  const last = (compensating === undefined ? history : compensationHistory)?.at(-1)
  // Version 0.2 has counted only failures.
  return 1 + (last?.attempt ?? setback?.failures ?? 0)
}
