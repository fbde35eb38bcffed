/**
 * The places in the work of one request at which a fault can be injected.
 */

/** A request from one process to another. */
export interface Call {
  readonly caller: string
  readonly callee: string
  readonly operation: string
  readonly kind: 'command' | 'query' | 'event'
  readonly isExternal: boolean
}

/** A transaction that changed the application's data, with its last write. */
export interface Commit {
  readonly service: string
  readonly write: string
}

/** A fault at one place. A crash precedes the request or the response to a call, or follows a commit. */
export type DirectedFault =
  | {
      readonly kind:
        | 'response-loss'
        | 'one-way-partition'
        | 'connection-refused'
        | 'delay'
        | 'crash'
      readonly call: Call
      /** True if the callee goes on refusing the caller's connections for minutes. */
      readonly isOutage?: boolean
    }
  | { readonly kind: 'crash'; readonly commit: Commit }
  | { readonly kind: 'clock-jump' | 'crash'; readonly service: string }
