/**
 * Engines that exist, behind the ports of the folders below: PGlite, PostgreSQL, HTTP, Kysely.
 *
 * Third-party names appear in this folder and nowhere below it. Kysely has a subpath of its own, so
 * that whoever does not use it need not install it.
 */
export {
  fromPg,
  fromPglite,
  fromPrisma,
  type PgLike,
  type PgliteLike,
  type PrismaLike,
} from './lent/executors.ts'
export { guarded } from './lent/guarded.ts'
export { guardPools } from './lent/pools.ts'
export { httpNetwork, networkNumbers } from './http/network.ts'
export { fetchHandler, nodeListener } from './http/mount.ts'
export { natsPromises } from './nats/promises.ts'
export { REDIS_STREAMS } from './redis/promises.ts'
export { connectService, missing, nodeWorld, outbox } from './node.ts'
export { connectPglite } from './pglite/pglite.ts'
export { openPgliteMemory, type KeptPglite, type PgliteMemory } from './pglite/memory.ts'
export { connectPostgres, ensureDatabase } from './postgres/postgres.ts'
export { serve, type ServeOptions } from './serve.ts'
export { originOf, unopened } from './http/origin.ts'
export { withHeaders } from './http/with-headers.ts'
export { wrap } from './wrap/wrap.ts'
export { wrapFetch, type Fetch, type FetchPolicy } from './wrap/wrap-fetch.ts'
