/**
 * The types of the console's routes for its own state.
 */
import type { Gathered, NoParameters, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface StatusRoutes {
  'GET /api/status': Route<NoParameters, ConsoleStatus>
  /** The number of jobs, runs and events on the page of errors. It is exact up to 99. */
  'GET /api/errors/count': Route<NoParameters, { readonly count: number } & Gathered>
}

/** What every page needs. */
export interface ConsoleStatus {
  readonly system: string
  /** `database` reads only the database. The others are attached to admin ports, and have more pages. */
  readonly mode: 'database' | 'dev' | 'attached'
  /** If true, every POST is rejected with 403. */
  readonly isReadOnly: boolean
  readonly canReadPayloads: boolean
  /** The name under which changes are audited. */
  readonly actor: string
  readonly nowAtMs: number
  /** Empty while the database has none of Holdfast's tables. */
  readonly services: string[]
  /** The pages of the features that the system does not use. */
  readonly unusedPages: string[]
  /** Numbers for the banners and the first page. They can be a few seconds old. */
  readonly counts: {
    readonly deadLetters: number
    readonly overrides: number
  }
}
