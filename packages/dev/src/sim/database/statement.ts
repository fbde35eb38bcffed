/**
 * The types for a statement in flight to a simulated server, and the error for a lost connection.
 */
import { isError } from 'holdfast/internal'
import type { QueryResult } from './transaction-state.ts'
import type { Query } from './postgres.ts'

/** A statement in flight. */
export interface Statement extends Query {
  readonly resolve: (result: QueryResult) => void
  readonly reject: (error: unknown) => void
  /**
   * The next statement in the pipeline, which runs if this one succeeds. The server responds only
   * after the last one.
   */
  readonly next?: Statement | undefined
}

/** A statement's ordinal on its server, and the latency of its response. */
export interface RoundTrip {
  readonly ordinal: number
  readonly responseUs: number
}

/** Returns the message of a thrown value. */
export const messageOf = (error: unknown): string =>
  isError(error) ? error.message : String(error)

/** The error for a broken connection, worded as `pg` words it. */
export class ConnectionLostError extends Error {
  readonly code = '08006'
  /**
   * Set if the cause is a limit of the simulation rather than an injected fault, so the user should
   * be notified.
   */
  readonly limit: string | undefined

  constructor(limit?: string) {
    const suffix =
      limit === undefined ? '' : `: a limit of the simulation was reached because ${limit}`
    super(`Connection terminated unexpectedly${suffix}`)
    this.limit = limit
  }
}
