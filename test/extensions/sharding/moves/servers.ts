/**
 * Three PostgreSQL servers with logical replication, which the tests of one process share.
 */
import assert from 'node:assert/strict'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { afterAllFiles, betweenFiles } from '../../../support/databases.ts'
import { type SharedServer, startSharedServer } from '../../../support/database-server.ts'
import type { Template } from '../../../support/migrated-templates.ts'
import { type ExtraTables, MoveRig, type RigDatabase } from './rig.ts'

/** By default, a server starts a replication worker only every 5 seconds. */
const COMMON = ['wal_level=logical', 'wal_retrieve_retry_interval=20ms', 'max_replication_slots=20']

/** The servers print and read values differently. */
const SETTINGS = [
  ['timezone=Asia/Kathmandu', 'extra_float_digits=0', 'intervalstyle=sql_standard'],
  ['timezone=America/St_Johns', 'datestyle=ISO,DMY'],
  [],
]

let servers: Promise<SharedServer[]> | undefined
let databases = 0

betweenFiles(async () => Promise.all((await servers)?.map((each) => each.dropDatabases()) ?? []))
afterAllFiles(async () => Promise.all((await servers)?.map((server) => server.stop()) ?? []))

/** Opens a pool that a rig can own. */
export function connect(url: string): RigDatabase {
  const pool = connectPostgres({ url, poolSize: 20 })
  return {
    url,
    exclusive: false,
    acquire: (waitMs) => pool.acquire(waitMs),
    close: () => pool.close(),
    [Symbol.asyncDispose]: () => pool.close(),
  }
}

async function fresh(
  template: Template,
  server: SharedServer = assert.fail(),
): Promise<RigDatabase> {
  return connect(await server.createDatabase(`moves_${(databases += 1)}`, template))
}

/** Starts the wallets with each shard on a server of its own. */
export async function openOnServers(shards: number, extra?: ExtraTables): Promise<MoveRig> {
  servers ??= Promise.all(SETTINGS.map((own) => startSharedServer([...COMMON, ...own])))
  const running = await servers
  const pools = await Promise.all(
    running.slice(0, shards).map((server) => fresh('sharding', server)),
  )
  return MoveRig.open(await fresh('core', running.at(-1)), pools, extra)
}
