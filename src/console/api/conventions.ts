/**
 * The JSON API between the console's server and its pages. This folder has only types, so browser code can import it.
 *
 * - A GET takes its parameters from the query string. A POST takes a JSON body.
 * - A failure has an `ApiError` as its body.
 * - Fields that end in `AtMs`, and `sinceMs` and `untilMs`, are milliseconds since the Unix epoch.
 * - Every string can contain hostile text.
 */

/** Something that belongs to one service. */
export interface InService {
  readonly service: string
}

/** The types of one route. */
export interface Route<Parameters, Response> {
  readonly parameters: Parameters
  readonly response: Response
}

/** The parameters of a route that has none. */
export type NoParameters = Record<string, never>

/** The body of a failure. */
export interface ApiError {
  /** What happened and how to fix it. */
  readonly error: string
}

/** Selects one page of a list. */
export interface Paging {
  /** The `next` of the previous page. */
  readonly cursor?: string
  /** From 1 to 200. The default is 50. */
  readonly limit?: number
}

/** One page of a list. */
export interface Page<Item> {
  readonly items: Item[]
  /** `null` on the last page. */
  readonly next: string | null
  /** True if the search has stopped before it has filled the page. */
  readonly stoppedEarly?: boolean
}

/** A response that was gathered from several services. */
export interface Gathered {
  /** The services whose data is missing from the response. */
  readonly unavailable: { readonly service: string; readonly error: string }[]
}

/** The parameters that every change to a service accepts. */
export interface Change {
  /** Recorded in the audit log. */
  readonly reason?: string
}

/** Names the state that a user has seen. A change that can run work again needs it, and a dry run does not. */
export interface Revised {
  /** That of the job, or else of the dry run. */
  readonly revision?: string | undefined
}

/** The response to a change. */
export interface ChangeResult {
  /** A sentence for the user, such as `Redrove 3 events.` */
  readonly message: string
}
