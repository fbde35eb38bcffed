/**
 * What the library needs from the PostgreSQL driver. `core/client/open-database.ts` loads it on demand.
 */

export { capPoolSize, fitPoolSize } from './pool-size.ts'
export { connectPostgres } from './pool.ts'
