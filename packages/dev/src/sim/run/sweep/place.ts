/**
 * The places at which a sweep can disturb a run.
 */
import type { WorkflowAttempt } from 'holdfast/internal'

/** A statement, a commit or a call, at the moment at which it is about to happen. */
export interface Place {
  /** Identifies it in every run that is identical up to this moment. */
  readonly id: string
  /** Such as `the call api.stripe.com POST /v1/charges in the step 'pay' of checkout`. */
  readonly name: string
  /** The number of earlier places with this name since the latest request. */
  readonly occurrence: number
  /** A `message` is an event or a query between services, which can only be late. */
  readonly kind: 'statement' | 'commit' | 'call' | 'message'
  /** The name of the call, if it is one. */
  readonly call?: string
  /** Set for a call to a vendor, and for the delivery of an event. */
  readonly role?: 'vendor' | 'event' | undefined
  /** The position in the run of the latest request, or -1 before the first. */
  readonly request: number
  /** It belongs to that request, to the work that follows at once, or to the work after a timer. */
  readonly phase: 'request' | 'work' | 'timer'
  readonly step: WorkflowAttempt | undefined
  readonly traceId: string | undefined
  readonly atUs: number
  /** Returns the frames of the user's code that has made it. */
  readonly findLine: () => string | undefined
  /** Returns the line at which its handler is declared, if that is one of Holdfast's. */
  readonly findHandler: () => string | undefined
}

/**
 * What can happen at a place. A `crash` and a `lost-response` come after its effect. With `unavailable`, a callee
 * responds with 503, and a database closes the connection, before any effect. A `hold` lets other work overtake it.
 * In an `outage`, a vendor is unavailable for minutes. An event that is `late` is overtaken by other work.
 */
export type PlaceFault = 'crash' | 'lost-response' | 'unavailable' | 'outage' | 'late' | 'hold'
