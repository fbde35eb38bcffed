/**
 * The types of the console's routes for dead letters.
 */
import type { WorkResults as Results } from '../../core/worker/operations.ts'
import type { Change, ChangeResult, Gathered, NoParameters, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface DeadLetterRoutes {
  /** It reads every waiting event, so a page must not repeat it while `hasLargeBacklog` is true. */
  'GET /api/dead-letters': Route<
    NoParameters,
    { groups: DeadLetterGroup[]; hasLargeBacklog: boolean } & Gathered
  >
  /** Previews a redrive: returns the first 50 letters that the selection matches. */
  'GET /api/dead-letters/preview': Route<DeadLetterSelection, DeadLetterPreview>
  'POST /api/dead-letters/redrive': Route<DeadLetterSelection & Change, ChangeResult>
  /** Discards one letter permanently. */
  'POST /api/dead-letters/skip': Route<
    { service: string; edge: string; id: string; reason: string },
    ChangeResult
  >
}

/** The dead letters and the retried events of one subscription that have the same cause. */
export interface DeadLetterGroup {
  /** The service whose database holds the letters. */
  readonly service: string
  /** Such as `orders>inventory`. */
  readonly edge: string
  /** Such as `orders.placed`. */
  readonly event: string
  /** The error, with `…` in place of numbers and IDs. */
  readonly cause: string
  /** What the subscriber logged for the oldest letter, if `cause` only refers to the log. */
  readonly rootCause: string | null
  /** `cause` without its advice to read the log. */
  readonly title: string
  readonly count: number
  /** How many of them are dead letters. The others are still retried. */
  readonly dead: number
  /** The number of distinct ordering keys. */
  readonly keys: number
  readonly oldestMs: number
  readonly oldestId: string
}

/** A group, by its fields, or with `id` one letter. */
export interface DeadLetterSelection {
  readonly service: string
  readonly edge: string
  readonly event?: string
  readonly cause?: string
  readonly id?: string
}

/** What a redrive would do. */
export interface DeadLetterPreview {
  /** The number of letters that a redrive would deliver again. */
  readonly count: number
  readonly letters: DeadLetter[]
}

/** A dead letter, or an event that is still retried. Its payload is `null` with a read-only admin token. */
export interface DeadLetter extends Omit<
  Results['deadLetters.preview']['letters'][number],
  'traceparent'
> {
  /** What the subscriber logged, if that line is stored. */
  readonly rootCause: string | null
  readonly traceId: string | null
}
