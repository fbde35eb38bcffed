/**
 * `holdfast/node`: what was declared, running on Node.
 *
 * `serve` runs a system. The parts are here, too, for a program that has a server of its own: a
 * service's handler mounted in it, or one edge used inside a handler that knows nothing of Holdfast.
 */
export {
  connectPglite,
  connectPostgres,
  ensureDatabase,
  fetchHandler,
  fromPg,
  fromPglite,
  fromPrisma,
  guarded,
  httpNetwork,
  nodeListener,
  nodeWorld,
  outbox,
  serve,
  type ServeOptions,
  withHeaders,
  wrap,
  wrapFetch,
  type Fetch,
  type FetchPolicy,
} from './adapters/index.ts'
export {
  ofOneRequest,
  standaloneCaller,
  type AttemptContext,
  type Thrown,
  type ThrownWord,
  type Wrapped,
  type WrappedFunction,
} from './rpc/index.ts'
export {
  cancelIn as cancel,
  onceIn as once,
  type Emitted,
  type OnceResult,
  type Outbox,
} from './execution/index.ts'
export type { PublicOptions } from './context/index.ts'
export { hostService, readMigrations, type RunningSystem, type ServiceHost } from './host/index.ts'
export type { Fact, Observe } from './telemetry/index.ts'
