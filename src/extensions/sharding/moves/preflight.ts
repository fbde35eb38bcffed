/**
 * Checks a move before anything is recorded or copied, and chooses its method.
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { assertKnownOptions } from '../../../core/model/options.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import type { BucketTable } from '../routing/bucket-tables.ts'
import { findKeyColumnProblems } from '../routing/table-check.ts'
import { findUnassignedProblems } from '../routing/unassigned.ts'
import { isSeedRow } from '../routing/seed-rows.ts'
import { readDirectory, readOwnership } from '../routing/ownership.ts'
import { inBuckets, readServer, readTables, SCHEMA_VERSION_SQL } from './catalog.ts'
import { assertSameBuckets, findUnknownTables } from './declaration-check.ts'
import { describeError, refusal } from './errors.ts'
import { findConflicts } from './move-store.ts'
import type { CopyMethod, MoveCheck, MoveRequest, MoverShard } from './move.ts'
import {
  COUNT_EVENTS_SQL,
  copiedTablesOf,
  findTablesWithEvents,
  scopeOf,
} from './pending-events.ts'
import { findProjectionProblems } from './projections.ts'
import { compareReferenceTables } from './reference-tables.ts'
import { findConnectionProblems } from './replication-check.ts'
import {
  findBrokenReferences,
  findDuplicates,
  findInvalidRows,
  findMissingPartitions,
  type ShardTables,
} from './row-problems.ts'
import { listSequences, readSequences } from './sequences.ts'
import { pinSettings, SCAN_TIMEOUT_MS, SHORT } from './statement-options.ts'
import {
  findProblems,
  findReplicationObstacles,
  findReplicationProblems,
  type ShardCatalog,
} from './table-problems.ts'

/** From this number on, undelivered events lengthen the pause noticeably. */
const EVENTS_WARNING = 1_000

const OPTIONS = [
  'buckets',
  'to',
  'method',
  'maxPauseMs',
  'maxCatchUpMs',
  'actor',
  'reason',
  'entryId',
]

/** The shards of a service. */
export interface Deployment {
  readonly service: Service
  readonly sharding: Sharding
  readonly shards: readonly MoverShard[]
  readonly directory: Database
}

interface Inspection extends ShardCatalog {
  /** Identifies the deployment and the shard. */
  readonly identity: string
  readonly owned: ReadonlySet<number>
  readonly events: number
  /** False until an instance of the service has started with this shard. */
  readonly hasServed: boolean
  readonly unknownTables: readonly string[]
  readonly keyProblems: readonly string[]
}

type Findings = Pick<MoveCheck, 'method' | 'problems' | 'warnings'>

/** Returns the shard with a name. @throws HF_MOVE_REFUSED */
export function findShard({ shards }: Deployment, name: string): MoverShard {
  const shard = shards.find((each) => each.name === name)
  if (shard !== undefined) return shard
  const names = shards.map((each) => each.name).join(', ')
  throw refusal(`there is no shard '${name}'. The configured shards are ${names}`)
}

/** See `Mover.check`. */
export async function checkMove(deployment: Deployment, request: MoveRequest): Promise<MoveCheck> {
  const buckets = validate(deployment.sharding, request)
  await assertSameBuckets(deployment.directory, deployment.sharding)
  const target = findShard(deployment, request.to)
  const source = findShard(deployment, await findOwner(deployment.directory, buckets))
  const move = { buckets, from: source.name, to: target.name }
  const refused = (problems: readonly string[]): MoveCheck => ({
    ...move,
    method: request.method ?? 'held',
    problems,
    warnings: [],
    logicalProblems: [],
  })
  const conflicts = await findConflicts(deployment.directory, buckets)
  if (conflicts.length > 0) return refused(conflicts)
  if (source === target) return refused([`the buckets are already on shard '${target.name}'`])
  const { service, sharding } = deployment
  const tables = copiedTablesOf(scopeOf(service, sharding), sharding)
  const [from, to] = await Promise.all([
    inspect(source, sharding, tables, buckets),
    inspect(target, sharding, tables, buckets),
  ])
  if (typeof from === 'string' || typeof to === 'string')
    return refused([from, to].filter((each) => typeof each === 'string'))
  const { method, problems, warnings } = chooseMethod(request.method, source, [from, to])
  const all = [
    ...findOwnershipProblems(from, to, buckets),
    ...from.unknownTables,
    ...new Set([...from.keyProblems, ...to.keyProblems]),
    ...findProblems(tables, from, to),
  ]
  if (all.length === 0) all.push(...(await findProjectionProblems(service, [source, target])))
  if (all.length === 0) all.push(...(await findStrayRows(target, to, buckets)))
  if (all.length === 0) all.push(...(await findUnassignedProblems({ ...source, service })))
  const shards = [
    { ...source, tables: from.tables },
    { ...target, tables: to.tables },
  ] as const
  if (all.length + problems.length === 0)
    all.push(...(await findCopyProblems(...shards, buckets, method)))
  const references = await compareReferenceTables(service, ...shards)
  const backlog = `the buckets have ${from.events} undelivered events, which are moved during the pause`
  return {
    ...move,
    method,
    problems: [...all, ...references.problems, ...problems],
    warnings: [
      ...warnings,
      ...references.warnings,
      ...(from.events < EVENTS_WARNING ? [] : [backlog]),
    ],
    logicalProblems: findLogicalProblems(from, to),
  }
}

/** Returns what would make the copy fail, although the catalogs allow it. */
async function findCopyProblems(
  source: ShardTables,
  target: ShardTables,
  buckets: readonly number[],
  method: CopyMethod,
): Promise<readonly string[]> {
  return [
    ...(method === 'logical' ? await findConnectionProblems(source, target) : []),
    ...(await findInvalidRows(source, buckets, method)),
    ...(await findBrokenReferences(source, buckets)),
    ...(await findMissingPartitions(source, target, buckets)),
    ...(await findDuplicates(source, target, buckets)),
  ]
}

/** Returns the buckets in ascending order. */
function validate({ buckets: count }: Sharding, request: MoveRequest): readonly number[] {
  assertKnownOptions('a move', request, OPTIONS)
  const { buckets, method, maxPauseMs, maxCatchUpMs, actor = '', reason = '' } = request
  const list: unknown = buckets
  if (
    !Array.isArray(list) ||
    buckets.length === 0 ||
    !buckets.every((each) => isIn(each ?? -1, 0, count - 1))
  )
    throw refusal(`a move needs one or more buckets from 0 to ${count - 1}`)
  if (![undefined, 'logical', 'held'].includes(method))
    throw refusal("the method must be 'logical' or 'held'")
  if (!isIn(maxPauseMs, 10, 60_000)) throw refusal('maxPauseMs must be from 10 to 60,000')
  if (!isIn(maxCatchUpMs, 1, 86_400_000)) throw refusal('maxCatchUpMs must be from 1 to 86,400,000')
  if (actor.length + reason.length > 2_000)
    throw refusal('the actor and the reason must not exceed 2,000 characters')
  return [...new Set(buckets)].toSorted((a, b) => a - b)
}

function isIn(value: number | undefined, min: number, max: number): boolean {
  return value === undefined || (Number.isInteger(value) && value >= min && value <= max)
}

async function findOwner(directory: Database, buckets: readonly number[]): Promise<string> {
  const routes = new Map((await readDirectory(directory)).map((each) => [each.bucket, each.shard]))
  const [owner, ...others] = new Set(buckets.map((bucket) => routes.get(bucket)))
  if (owner === undefined)
    throw refusal('the directory is empty. Start the service once with its shards')
  if (others.length === 0) return owner
  throw refusal(
    `the buckets are on different shards (${[owner, ...others].join(', ')}). Start one move for each`,
  )
}

/** Returns a problem if the shard cannot be read. */
async function inspect(
  { name, database }: MoverShard,
  sharding: Sharding,
  declared: readonly BucketTable[],
  buckets: readonly number[],
): Promise<Inspection | string> {
  const read = async (tx: Transaction): Promise<Inspection | string> => {
    const server = await readServer(tx)
    const { rows } = await tx.query<{
      version: string
      set: string
      shard: string
      events: number
      incomplete: string | null
      hasServed: boolean
    }>(
      `select ${SCHEMA_VERSION_SQL} as version, set_id as set, shard, (${COUNT_EVENTS_SQL}) as events,
         (select min(file) from hf.migration_progress) as incomplete, sharded_tables <> '{}' as "hasServed"
       from hf.shard_identity`,
      [buckets],
    )
    const [row] = rows
    if (server === undefined || row === undefined)
      return `shard '${name}' is not initialized. Start the service once with this shard`
    if (row.shard !== name) return `the URL of shard '${name}' leads to shard '${row.shard}'`
    const owned = (await readOwnership(tx)).filter(({ state }) => state === 'owned')
    const tables = await readTables(tx, declared)
    const sequences = await listSequences(tx, tables)
    const readable = new Map([...sequences].filter(([, { canUpdate }]) => canUpdate))
    return {
      name,
      server: { ...server, hasLogicalWal: server.hasLogicalWal && database.isServer === true },
      schemaVersion: row.version,
      incompleteMigration: row.incomplete,
      tables,
      sequences,
      sequenceValues: await readSequences(tx, readable),
      unknownTables: await findUnknownTables(tx, sharding),
      keyProblems: await findKeyColumnProblems(tx, sharding),
      identity: row.set,
      owned: new Set(owned.map(({ bucket }) => bucket)),
      events: row.events,
      hasServed: row.hasServed,
    }
  }
  try {
    return await database.transaction({ ...SHORT, readOnly: true }, read)
  } catch (error) {
    return `shard '${name}' cannot be read (${describeError(error)}). It must be reachable and migrated`
  }
}

function findOwnershipProblems(
  source: Inspection,
  target: Inspection,
  buckets: readonly number[],
): string[] {
  if (source.identity !== target.identity)
    return [`shard '${target.name}' belongs to another deployment. Check its URL`]
  if (!target.hasServed)
    return [
      `no instance of the service has started with shard '${target.name}', so none could serve its buckets. Deploy every instance with it first`,
    ]
  const wrong = buckets.find((bucket) => !source.owned.has(bucket) || target.owned.has(bucket))
  if (wrong === undefined) return []
  return [`the shards and the directory disagree about bucket ${wrong}. Run \`holdfast doctor\``]
}

function chooseMethod(
  wanted: CopyMethod | undefined,
  { name, replicationUrl }: MoverShard,
  [source, target]: readonly [Inspection, Inspection],
): Findings {
  const obstacles = [
    ...(replicationUrl === undefined ? [`shard '${name}' has no replication URL`] : []),
    ...findReplicationObstacles(source, target),
  ]
  const held = 'requests for the buckets wait during the whole copy'
  if (wanted === 'held') return { method: 'held', problems: [], warnings: [held] }
  const unsuitable = findLogicalProblems(source, target)
  if (wanted === undefined && obstacles.length > 0) {
    const warning = `${held}, because logical replication is unavailable: ${obstacles.join('; ')}`
    const later = unsuitable.map((each) => `logical replication would also be refused: ${each}`)
    return { method: 'held', problems: [], warnings: [warning, ...later] }
  }
  const unlimited = `if the move is abandoned, its slot retains WAL on shard '${name}' until it is resumed or reverted. Set max_slot_wal_keep_size to limit that`
  return {
    method: 'logical',
    problems: [...obstacles, ...unsuitable],
    warnings: source.server.hasUnlimitedSlots ? [unlimited] : [],
  }
}

function findLogicalProblems(source: Inspection, target: Inspection): readonly string[] {
  const own = [...source.tables, ...target.tables].filter(({ declared }) => !declared.isFramework)
  return [...new Set(own.flatMap(findReplicationProblems))]
}

/** Reverting a move deletes the buckets' rows from the target, so it may have only seed rows of them. */
async function findStrayRows(
  { name, database }: MoverShard,
  { tables }: Inspection,
  buckets: readonly number[],
): Promise<readonly string[]> {
  return database.transaction({ timeoutMs: SCAN_TIMEOUT_MS, readOnly: true }, async (tx) => {
    await pinSettings(tx)
    const found = await findTablesWithEvents(tx, buckets)
    for (const table of tables) {
      const text = `select 1 from ${table.name} where ${inBuckets(table, buckets)} and not ${isSeedRow(tx)} limit 1`
      if ((await tx.application.query(text)).rows.length > 0) found.push(table.name)
    }
    return found.map(
      (table) =>
        `${table} on shard '${name}' has rows of these buckets, which that shard does not own. Find out what wrote them, and delete them. If an earlier move left them, \`holdfast shards resume\` with its ID deletes them`,
    )
  })
}
