/**
 * Verifies that each database is the shard that it is configured as, and initializes new shards.
 *
 * The first shard records the initial owners. If it already has data, it owns every bucket, so an
 * unsharded service becomes a sharded one without moving a row. Otherwise the buckets are spread.
 *
 * Invariants:
 *   shard-identity-is-fixed: A database is initialized once, with its shard's name, the bucket scheme and the ID of its
 *     set of shards. A configuration or declaration that differs from those is refused.
 *   all-shards-are-checked-first: Nothing is initialized unless every reachable database has passed that check.
 *   joined-shards-are-never-reinitialized: A shard that has joined is never initialized again, so an empty database
 *     cannot replace it.
 *   joining-is-idempotent: Every step can be repeated, and several instances can run them at the same time.
 */
import type { Database } from '../../../core/db/database.ts'
import type { Executor } from '../../../core/db/connection.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { uuid } from '../../../core/base/world/random.ts'
import type { World } from '../../../core/base/world/world.ts'
import { type BucketTable, bucketTablesOf } from './bucket-tables.ts'
import { publishRoutes, readDirectory, type Route } from './ownership.ts'
import { installRowFence } from './row-fence.ts'
import { hasOnlySeedRows } from './seed-rows.ts'

/** A migrated database and the name under which it is configured. */
export interface ShardDatabase {
  readonly name: string
  readonly database: Database
}

/** The shards of one service. */
export interface ShardSetup {
  readonly service: string
  readonly sharding: Sharding
  /** The names of all configured shards. */
  readonly names: readonly string[]
  /** The shards that are reachable, in the order of `names`. */
  readonly reachable: readonly ShardDatabase[]
}

interface Identity {
  readonly setId: string
  readonly shard: string
  readonly firstShard: string
  readonly buckets: number
  readonly keyType: string
}

interface Found extends ShardDatabase {
  readonly identity: Identity | undefined
  /** The tables that have, or once had, rows of buckets. */
  readonly used: readonly BucketTable[]
}

const TIMEOUT = { timeoutMs: 30_000 }

/**
 * Checks the reachable shards without changing them. Returns the names of those that still need
 * `joinShards`.
 *
 * @throws HF_SHARD_MISMATCH, HF_DB_* (effect none)
 */
export async function checkShards(setup: ShardSetup): Promise<readonly string[]> {
  const found = await inspect(setup)
  return found.filter(({ identity }) => identity === undefined).map(({ name }) => name)
}

/**
 * Checks the reachable shards, fences their rows, and initializes the new ones. Returns the names of the shards that
 * can be used. A new shard needs the first one, and a new first shard needs all others.
 *
 * @throws HF_SHARD_MISMATCH, HF_CONFIG_INVALID, HF_DB_*
 */
export async function joinShards(
  setup: ShardSetup,
  world: Pick<World, 'clock' | 'random'>,
): Promise<readonly string[]> {
  const found = await inspect(setup)
  for (const { database } of found) await installRowFence(database, setup.sharding)
  const first = found.find(({ name }) => name === setup.names[0])
  if (first === undefined) return found.filter((each) => each.identity).map(({ name }) => name)
  if (first.identity === undefined && found.length < setup.names.length) return []
  const identity =
    first.identity ?? (await createSet(setup, first, uuid(world.random, world.clock.wallMs())))
  for (const each of found) await join(setup, first.database, identity, each)
  return found.map(({ name }) => name)
}

/**
 * Refuses a release that is not sharded, unless the database still has all its buckets.
 *
 * @throws HF_SHARD_MISMATCH (effect none)
 */
export async function verifyUnsharded({ name }: Service, database: Database): Promise<void> {
  const { rows } = await database.query<{ shard: string }>(
    `select shard from hf.shard_identity
     where buckets > (select count(*) from hf.shard_bucket where state = 'owned')`,
  )
  if (rows[0] === undefined) return
  throw mismatch(
    { service: name },
    `its database is the shard '${rows[0].shard}' and has only a part of the data, but the service is not declared as sharded`,
    'Declare the database with sharded(), or first move every bucket to this shard.',
  )
}

/** Reads the first shard last, because it is initialized first (joining-is-idempotent). */
async function inspect(setup: ShardSetup): Promise<readonly Found[]> {
  const found: Found[] = []
  for (const each of setup.reachable.toReversed()) {
    const used = await findUsedTables(each.database, setup.sharding)
    found.unshift({ ...each, used, identity: await readIdentity(each.database) })
  }
  const setId = found.find((each) => each.identity)?.identity?.setId
  for (const { name, identity } of found) if (identity) checkIdentity(setup, name, identity, setId)
  for (const { name, identity, used, database } of found) {
    const isFirst = name === setup.names[0]
    if (identity === undefined && isFirst && setId !== undefined) throw replacedError(setup, name)
    if (identity === undefined && !isFirst && (await hasData(database, used)))
      throw mismatch(
        setup,
        `the database of the new shard '${name}' already has data`,
        "The service's existing database must be the first shard. If the rows came from migrations that Holdfast cannot recognize, truncate the new shard's sharded tables (docs/services/sharding.md).",
      )
    if (identity !== undefined && isFirst) await checkOwnersAreConfigured(setup, database)
  }
  return found
}

function checkIdentity(
  setup: ShardSetup,
  name: string,
  identity: Identity,
  setId: string | undefined,
): void {
  const { buckets, keyType } = setup.sharding
  if (identity.buckets !== buckets || identity.keyType !== keyType)
    throw mismatch(
      setup,
      `it declares ${buckets} buckets and the keyType '${keyType}', but its data was placed with ${identity.buckets} buckets and '${identity.keyType}'`,
      'Restore both values. They can never change, because they decide where each row is.',
    )
  if (identity.shard !== name)
    throw mismatch(
      setup,
      `the database that is configured as shard '${name}' is the shard '${identity.shard}'`,
      'Give each shard the URL of its own database. Shards cannot be renamed.',
    )
  if (identity.firstShard !== setup.names[0])
    throw mismatch(setup, `the first shard must remain '${identity.firstShard}'`)
  if (identity.setId !== setId)
    throw mismatch(setup, `the database of shard '${name}' belongs to another set of shards`)
}

async function checkOwnersAreConfigured(setup: ShardSetup, first: Database): Promise<void> {
  const lost = (await readDirectory(first)).find(({ shard }) => !setup.names.includes(shard))
  if (lost === undefined) return
  throw mismatch(
    setup,
    `the shard '${lost.shard}' owns buckets, but is not configured`,
    'Add it to the list of shards. To remove a shard, first move its buckets to the others.',
  )
}

async function createSet(setup: ShardSetup, first: Found, setId: string): Promise<Identity> {
  const { buckets, keyType } = setup.sharding
  const owners = first.used.length === 0 ? setup.names : [first.name]
  const routes = Array.from({ length: buckets }, (_, bucket) => ({
    bucket,
    shard: owners[bucket % owners.length] ?? first.name,
    epoch: 1,
  }))
  const wanted = { setId, shard: first.name, firstShard: first.name, buckets, keyType }
  const identity = await first.database.transaction(TIMEOUT, async (tx) => {
    if (await initialize(tx, wanted, routes)) {
      await tx.query('insert into hf.shard (name) select unnest($1::text[])', [owners])
      await publishRoutes(tx, routes)
    }
    return readIdentity(tx)
  })
  assert(identity !== undefined, 'this or another instance has initialized the first shard')
  checkIdentity(setup, first.name, identity, identity.setId)
  return identity
}

async function join(
  setup: ShardSetup,
  first: Database,
  set: Identity,
  found: Found,
): Promise<void> {
  const { name, database } = found
  const joined = await first.query(
    'select from hf.shard where name = $1 and joined_at is not null',
    [name],
  )
  const hasJoined = joined.rows.length > 0
  if (found.identity === undefined) {
    const routes = await readDirectory(first)
    const identity = await database.transaction(TIMEOUT, async (tx) => {
      if (!hasJoined) await initialize(tx, { ...set, shard: name }, routes)
      return readIdentity(tx)
    })
    if (identity === undefined) throw replacedError(setup, name)
    checkIdentity(setup, name, identity, set.setId)
  }
  if (hasJoined) return
  await first.query(
    `insert into hf.shard (name, joined_at) values ($1, clock_timestamp())
     on conflict (name) do update set joined_at = excluded.joined_at`,
    [name],
  )
}

/** Returns false if the database has been initialized before. */
async function initialize(
  tx: Executor,
  { setId, shard, firstShard, buckets, keyType }: Identity,
  routes: readonly Route[],
): Promise<boolean> {
  const { rowCount } = await tx.query(
    `insert into hf.shard_identity (set_id, shard, first_shard, buckets, key_type)
     values ($1, $2, $3, $4, $5) on conflict do nothing`,
    [setId, shard, firstShard, buckets, keyType],
  )
  if (rowCount === 0) return false
  // Nothing uses the shard yet, so this needs none of the locks of `writeOwnership`.
  const owned = routes.filter((route) => route.shard === shard)
  await tx.query(
    `insert into hf.shard_bucket (bucket, epoch, state)
     select *, 'owned' from unnest($1::int[], $2::bigint[])`,
    [owned.map(({ bucket }) => bucket), owned.map(({ epoch }) => epoch)],
  )
  return true
}

async function readIdentity(executor: Executor): Promise<Identity | undefined> {
  const { rows } = await executor.query<Identity>(
    `select set_id as "setId", shard, first_shard as "firstShard", buckets, key_type as "keyType"
     from hf.shard_identity`,
  )
  return rows[0]
}

/** Uses the sizes of the tables, because row-level security can hide their rows. */
async function findUsedTables(database: Database, sharding: Sharding): Promise<BucketTable[]> {
  // `migrate --baseline` and `restored` write an audit entry on a shard that has no data yet.
  const tables = bucketTablesOf(sharding).filter(({ name }) => name !== 'hf.audit')
  const own = tables.filter((each) => each.isFramework).map(({ name }) => `'${name}'::regclass`)
  const { rows } = await database.query<{ position: number }>(
    `select position::int from unnest(array(select to_regclass(name) from unnest($1::text[]) as name)
       || array[${own.join(', ')}]) with ordinality as listed(root, position)
     where pg_relation_size(root) > 0
       or exists (select from pg_partition_tree(root) where pg_relation_size(relid) > 0)`,
    [tables.filter((each) => !each.isFramework).map(({ name }) => name)],
  )
  return tables.filter((_, index) => rows.some(({ position }) => position === index + 1))
}

async function hasData(database: Database, used: readonly BucketTable[]): Promise<boolean> {
  if (used.length === 0) return false
  const names = used.map(({ name }) => name)
  return used.some(({ isFramework }) => isFramework) || !(await hasOnlySeedRows(database, names))
}

function replacedError(setup: ShardSetup, name: string): HoldfastError {
  return mismatch(
    setup,
    `the shard '${name}' was initialized before, but its configured database is a different one`,
    "Restore the shard's URL, or restore its database from a backup.",
  )
}

function mismatch(
  { service }: Pick<ShardSetup, 'service'>,
  problem: string,
  fix?: string,
): HoldfastError {
  return new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${service}': ${problem}`,
    ...(fix === undefined ? {} : { fix }),
  })
}
