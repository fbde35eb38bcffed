/**
 * The interface that every subject of the `workflows` benchmark implements.
 *
 * A workflow has three steps. In the `local` workload each step inserts a row into the workflow's own database. In the `calls`
 * workload each step sends an HTTP request with an idempotency key, and keeps the response.
 */

/** The kind of step that a workflow consists of. */
export type Workload = 'local' | 'calls'

/** Where an engine stores its workflows and sends its calls. */
export interface EngineOptions {
  readonly databaseUrl: string
  readonly endpointOrigin: string
  readonly poolSize: number
  /** The port of the engine's own server on loopback, or 0 if it has none. */
  readonly serverPort: number
}

/** Starts a workflow, and resolves once its completion is committed. */
export type Engine = Readonly<Record<Workload, (id: string) => Promise<unknown>>>

/** Starts an engine on a database that already has the `effects` table. */
export type StartEngine = (options: EngineOptions) => Promise<Engine>

/** The number of workflows in progress at any time. */
export const CONCURRENCY = 32

/** The size of each connection pool. */
export const POOL_SIZE = 16

/** The number of steps in a workflow, each of which has one effect. */
export const STEPS = 3

/** Creates the table that local steps write to. It has no unique index, so that a repeated step is counted. */
export const EFFECTS_TABLE = 'create table effects (workflow_id text not null, step text not null)'
