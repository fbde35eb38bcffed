/**
 * The trace of one run: an ordered log of everything that happened, and its hash.
 *
 * Two runs of a seed are compared by their hashes, so the hash covers every line, even if lines are
 * not kept.
 *
 * Invariants:
 *   equal-traces-have-equal-hashes: Traces with the same lines have the same hash. The hash also depends on their
 *     order.
 *   long-traces-are-truncated: A trace longer than `LINES_MAX` keeps its first `LINES_MAX / 2` and at least its last
 *     `LINES_MAX / 4` lines. Between them, it keeps only the faults and a truncation marker.
 */
import { fnv1aStep, fnv1aString, FNV_OFFSET_BASIS, type TelemetryEvent } from 'holdfast/internal'
import { mix, TWO_TO_32 } from './prng.ts'

/** The maximum number of lines kept. A run of a few simulated seconds writes several thousand. */
const LINES_MAX = 200_000

/**
 * The range of lines that one truncation removes, and the maximum number of faults that it
 * preserves.
 */
const TRUNCATION = { from: LINES_MAX / 2, lines: LINES_MAX / 4, faultsMax: LINES_MAX / 8 }

/** One entry in a trace. */
export interface TraceStep {
  readonly atUs: number
  /**
   * A process such as `orders#2`, a request such as `orders>payments#4`, or `*` for the simulator
   * itself.
   */
  readonly source: string
  readonly kind: string
  readonly detail: string
  /** Further facts for the failure report. They are not hashed. */
  readonly info?: StepInfo
}

/** The facts about a request, a response or a statement that do not affect the run. */
export interface StepInfo {
  /** The method and the path of a request, such as `POST /charges`. */
  readonly request?: string
  readonly status?: number
  /** The length and the hash of the body of a request or a response. A request's ignores the order of its keys. */
  readonly body?: string
  readonly telemetry?: TelemetryEvent
  readonly idempotencyKey?: string | undefined
  /** The names of the events that a request delivers. */
  readonly events?: readonly string[]
  /** The error code of a response. */
  readonly code?: string | undefined
  /** True for a stored response, and for the acknowledgment of a duplicate event. */
  readonly isReplayed?: boolean
  /** The handler that sent a statement or a request, such as `orders.place` or `ledger<orders.paid`. */
  readonly operation?: string | undefined
  readonly traceId?: string | undefined
  /** The line that sent a statement or a request, such as `orders/service.ts:12`. */
  readonly location?: string | undefined
  /** True if a statement's transaction has run one of the application's statements so far. */
  readonly isInApplicationTransaction?: boolean
  /** True if a statement names one of Holdfast's tables, which its shortened text may not show. */
  readonly usesFrameworkTables?: boolean
  readonly statement?: StatementFacts
  /** The hash of a stub's state after it has handled a request. */
  readonly stateHash?: number
  /** When a check that has failed last passed. */
  readonly passedAtUs?: number | undefined
  /** True if a check that has failed read the state of a stub. */
  readonly readsStubs?: boolean
}

/** The place of a statement in its database's history. */
export interface StatementFacts {
  /** The number of its transaction on its server. */
  readonly transaction: number
  /** When it took its snapshot, which precedes a wait for a lock. */
  readonly startedAtUs: number
  /** The incarnation that sent it. */
  readonly process: string
  readonly endsTransaction: boolean
  /** The row count and the hash of the rows, or `failed: ` and the error. */
  readonly result: string
  /** `undefined` if it failed. */
  readonly rowCount: number | undefined
  readonly control?: 'rollback' | 'savepoint' | undefined
  /** Present for the application's statements. */
  readonly text?: string
  readonly values?: readonly string[]
}

/** Hashes the trace of a run and optionally keeps its entries. */
export class Trace {
  readonly #steps: TraceStep[] | undefined
  #low = FNV_OFFSET_BASIS
  #high = 0x9747b28c
  #count = 0

  constructor({ keepSteps }: { readonly keepSteps: boolean }) {
    this.#steps = keepSteps ? [] : undefined
  }

  /**
   * Appends an entry. The parameters are the fields of {@link TraceStep}. `describe` is called only
   * if entries are kept.
   */
  // It takes no object of options, which would be allocated for every event.
  add(atUs: number, source: string, kind: string, detail: string, describe?: () => StepInfo): void {
    this.#count += 1
    // Hash the fractional part of the time too, because two runs may differ only in that.
    this.#updateHash(atUs)
    this.#updateHash(atUs / TWO_TO_32)
    this.#updateHash((atUs % 1) * TWO_TO_32)
    this.#updateHash(fnv1aString(source))
    this.#updateHash(fnv1aString(kind))
    this.#updateHash(fnv1aString(detail))
    if (this.#steps === undefined) return
    if (this.#steps.length === LINES_MAX) truncate(this.#steps)
    this.#steps.push({ atUs, source, kind, detail, ...(describe && { info: describe() }) })
  }

  /** The entries formatted in columns (milliseconds, source, kind, detail), if they are kept. */
  get lines(): readonly string[] | undefined {
    return this.#steps?.map(formatStep)
  }

  /** The structured entries, if they are kept. */
  get steps(): readonly TraceStep[] | undefined {
    return this.#steps
  }

  /** A 64-bit hash of all entries, in hexadecimal. */
  get hash(): string {
    return toHex(this.#low) + toHex(this.#high ^ this.#count)
  }

  /** Hashes the low 32 bits of the integer part of `word`. */
  #updateHash(word: number): void {
    this.#low = fnv1aStep(this.#low, word)
    const high = Math.imul(this.#high ^ word, 0x5bd1e995)
    this.#high = high ^ (high >>> 15)
  }
}

/**
 * Removes entries from the middle, because a long run has its cause at the start and its effect at
 * the end (long-traces-are-truncated).
 */
function truncate(steps: TraceStep[]): void {
  const { from, lines, faultsMax } = TRUNCATION
  const removed = steps.slice(from, from + lines)
  const faults = removed.filter(({ kind }) => kind === 'fault').slice(-faultsMax)
  const detail = 'entries other than faults are omitted here'
  steps.splice(
    from,
    lines,
    { atUs: removed[0]?.atUs ?? 0, source: '*', kind: 'truncated', detail },
    ...faults,
  )
}

function formatStep({ atUs, source, kind, detail }: TraceStep): string {
  const time = (atUs / 1000).toFixed(3).padStart(12)
  return `${time}  ${source.padEnd(20)} ${kind.padEnd(10)} ${detail}`
}

function toHex(part: number): string {
  return mix(part).toString(16).padStart(8, '0')
}
