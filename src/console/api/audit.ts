/**
 * The types of the console's routes for the audit log.
 */
import type { Gathered, Paging, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface AuditRoutes {
  /** The changes of the last 90 days, newest first. `text` is a part of a name, an ID, an actor or a reason. */
  'GET /api/audit': Route<
    Paging & { text?: string },
    { entries: AuditRow[]; next: string | null } & Gathered
  >
}

/** One change by an operator. */
export interface AuditRow {
  readonly atMs: number
  readonly service: string | null
  readonly actor: string | null
  readonly message: string
}
