/**
 * The checks of `holdfast doctor` that concern all shards of a service together.
 */
import { connectPostgres } from '../../../core/db/postgres/pool.ts'
import { postgresOptionsOf } from '../../../serve/connections.ts'
import { openDatabase } from '../../../core/db/create-database.ts'
import type { Config } from '../../../services/config/config.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { listMoves } from '../moves/move-store.ts'
import { checkShards, type ShardDatabase } from '../routing/membership.ts'
import { findKeyColumnProblems, findUndeclaredTables } from '../routing/table-check.ts'
import { readOwnership } from '../routing/ownership.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../core/base/world/node.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import {
  type CheckResult,
  fail,
  fromError,
  pass,
  runCheck,
  unknown,
  type Verdict,
} from '../../../cli/doctor/check.ts'

/** Returns no results for a service that is not sharded, or whose shards are embedded. */
export async function checkSharding(
  service: Service,
  config: Config,
): Promise<readonly CheckResult[]> {
  const { sharding } = service.db
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const shards = (config.shards.get(service.name) ?? []).flatMap(({ name }) => {
    const postgres = postgresOptionsOf(config, service, name)
    if (postgres === undefined) return []
    return { name, database: openDatabase(connectPostgres({ ...postgres, poolSize: 1 }), world) }
  })
  if (sharding === undefined || shards.length === 0) return []
  try {
    return await Promise.all([
      runCheck('shard-owners', service.name, () => checkOwners(service, sharding, shards)),
      runCheck('shard-moves', service.name, () => checkMoves(shards)),
      runCheck('shard-tables', service.name, () => checkTables(sharding, shards)),
    ])
  } finally {
    await Promise.all(shards.map(({ database }) => database.close()))
  }
}

async function checkOwners(
  { name: service }: Service,
  sharding: Sharding,
  shards: readonly ShardDatabase[],
): Promise<Verdict> {
  const names = shards.map(({ name }) => name)
  try {
    const waiting = await checkShards({ service, sharding, names, reachable: shards })
    if (waiting.length > 0)
      return unknown(
        `not initialized: ${waiting.join(', ')}`,
        'Run `holdfast migrate`, or start the service.',
      )
  } catch (error) {
    return fromError(error, isHoldfastError(error, 'HF_SHARD_MISMATCH') ? 'fail' : 'unknown')
  }
  const records = await Promise.all(shards.map(({ database }) => readOwnership(database)))
  const owned = records.map((each) => each.filter(({ state }) => state === 'owned'))
  const distinct = new Set(owned.flat().map(({ bucket }) => bucket)).size
  const fix =
    'If `holdfast shards status` shows a move, finish it. Otherwise a shard was restored to a time before a move (docs/services/sharding.md).'
  if (owned.flat().length > distinct) return fail('some buckets have more than one owner', fix)
  if (distinct < sharding.buckets)
    return fail(`${sharding.buckets - distinct} buckets have no owner`, fix)
  return pass(
    `each bucket has one owner: ${names.map((name, index) => `${name} ${owned[index]?.length}`).join(', ')}`,
  )
}

async function checkMoves([first]: readonly ShardDatabase[]): Promise<Verdict> {
  const moves = first === undefined ? [] : await listMoves(first.database)
  const ids = moves.filter((each) => !each.hasMover && !each.finishedAt).map(({ id }) => id)
  if (ids.length === 0) return pass('no move is interrupted')
  return fail(
    `interrupted moves, whose replication slots may retain WAL: ${ids.join(', ')}`,
    'Run `holdfast shards resume` or `holdfast shards revert` for each.',
  )
}

async function checkTables(sharding: Sharding, shards: readonly ShardDatabase[]): Promise<Verdict> {
  const found = shards.map(async ({ name, database }) => {
    const undeclared = await findUndeclaredTables(database, sharding)
    return [
      ...(await findKeyColumnProblems(database, sharding)),
      ...undeclared.map((table) => `${table} is in neither tables nor unshardedTables`),
    ].map((problem) => `shard ${name}: ${problem}`)
  })
  const problems = (await Promise.all(found)).flat()
  return problems.length === 0
    ? pass('every table is declared, and every shard key column is usable')
    : fail(problems.join('; '), 'Run `holdfast migrate`, or correct the options of sharded().')
}
