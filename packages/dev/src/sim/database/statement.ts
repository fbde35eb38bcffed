/**
 * A statement on its way to a simulated server, and how it may end. What its text tells is in `classify-statement.ts`.
 */
import type { Answer, Work } from './transaction-state.ts'
import type { Session } from './session.ts'

/** A statement on its way. */
export interface Statement extends Work {
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
  /** What was sent together with it, and is executed if it succeeds. Only the last of them is answered. */
  readonly next?: Statement | undefined
}

/** One statement's way: which of the server's statements it is, and how long its answer takes. */
export interface Trip {
  readonly ordinal: number
  readonly backUs: number
}

/** A statement that waits for the engine. */
export interface Blocked {
  readonly session: Session
  readonly statement: Statement
  /** What is executed in its place. */
  readonly instead: Work | undefined
  readonly trip: Trip
  readonly sinceUs: number
}

/** What an error says. */
export const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error)

/** What a client is told whose connection broke, as `pg` says it. */
export class ConnectionLost extends Error {
  readonly code = '08006'
  /** True if no fault was the cause, but a limit of the simulation: that is for people to read. */
  readonly isOfLimit: boolean

  constructor(limit?: string) {
    const why = limit === undefined ? '' : `: a limit of the simulation, ${limit}`
    super(`Connection terminated unexpectedly${why}`)
    this.isOfLimit = limit !== undefined
  }
}
