/**
 * Decides from the catalogs of two shards whether rows can move between them. It does no I/O.
 */
import type { BucketTable } from '../routing/bucket-tables.ts'
import { orderByReferences, type Server, type Table } from './catalog.ts'
import { findExhausted, labelOf, type Sequences, type SequenceValues } from './sequences.ts'

/** The settings that limit the workers of a subscription. */
export const WORKER_SETTINGS =
  'max_logical_replication_workers, max_sync_workers_per_subscription and max_worker_processes'

/** What the preflight has read from one shard. */
export interface ShardCatalog {
  readonly name: string
  readonly server: Server
  readonly schemaVersion: string
  /** A migration in several steps that has begun but not ended. */
  readonly incompleteMigration: string | null
  readonly tables: readonly Table[]
  readonly sequences: Sequences
  /** Only of the sequences that the role may read. */
  readonly sequenceValues: SequenceValues
}

/** Returns what prevents a move by any method. */
export function findProblems(
  declared: readonly BucketTable[],
  source: ShardCatalog,
  target: ShardCatalog,
): readonly string[] {
  const onEach = [source, target].flatMap((shard) => [
    ...findServerProblems(shard),
    ...findSequenceProblems(shard),
    ...declared
      .filter((table) => !shard.tables.some((found) => found.declared === table))
      .map(({ name }) => `shard '${shard.name}' has no table ${name}. Run \`holdfast migrate\``),
    ...shard.tables.flatMap((table) => [
      ...findShapeProblems(table, shard),
      ...findPrivilegeProblems(table, shard),
    ]),
  ])
  return [
    ...new Set([
      ...findDifferences(source, target),
      ...onEach,
      ...findExhausted(target.sequences, target.sequenceValues, source.sequenceValues),
      ...target.tables.flatMap((table) => findCollisions(table, source, target)),
    ]),
  ]
}

/** Returns why the servers or roles cannot use logical replication. */
export function findReplicationObstacles(
  { name: from, server: source, tables: published }: ShardCatalog,
  { name: to, server: target, tables: subscribed }: ShardCatalog,
): readonly string[] {
  return listFailed([
    [
      Math.min(source.version, target.version) >= 15,
      'both shards need PostgreSQL 15 or later, which can replicate a part of a table',
    ],
    [source.hasLogicalWal, `shard '${from}' needs wal_level = logical`],
    [
      !source.acceptsAnyStandby,
      `shard '${from}' needs names instead of * in synchronous_standby_names, or the move would count as a synchronous standby`,
    ],
    [source.freeSlots >= 2, `shard '${from}' needs 2 free replication slots`],
    [source.freeSenders >= 2, `shard '${from}' needs 2 free WAL senders (max_wal_senders)`],
    [
      target.freeWorkers >= 2,
      `shard '${to}' needs 2 free replication workers (${WORKER_SETTINGS})`,
    ],
    [
      source.canPublish && ownsAll(published),
      `the role on shard '${from}' needs REPLICATION, CREATE on the database and ownership of the tables`,
    ],
    [
      target.canSubscribe && ownsAll(subscribed),
      `the role on shard '${to}' needs pg_create_subscription (on PostgreSQL 15, SUPERUSER), CREATE on the database and ownership of the tables`,
    ],
    [
      published.every(({ name }) => subscribed.some((other) => other.name === name)),
      'the tables need the same schema names on both shards',
    ],
  ])
}

/** Returns why a table cannot be replicated, or why publishing it would make its updates fail. */
export function findReplicationProblems(table: Table): readonly string[] {
  const { name, declared } = table
  const otherwise = "or use the method 'held'"
  return listFailed([
    [table.isLogged, `${name} is unlogged. Make it logged, ${otherwise}`],
    [table.hasPrimaryKey, `${name} needs a primary key that is not deferrable, ${otherwise}`],
    [
      table.identityHasKey,
      `the replica identity of ${name} lacks ${declared.column}, so publishing it would make its updates fail. Add the column to the primary key, set REPLICA IDENTITY FULL if the table is not partitioned, ${otherwise}`,
    ],
    [
      !table.identityHasGenerated,
      `the replica identity of ${name} has a generated column, which PostgreSQL does not replicate. Set REPLICA IDENTITY USING INDEX with a unique index that has ${declared.column} and no generated column, ${otherwise}`,
    ],
    [
      table.key?.isGenerated !== true,
      `the shard key of ${name} is a generated column. Make it an ordinary one, ${otherwise}`,
    ],
  ])
}

function ownsAll(tables: readonly Table[]): boolean {
  return tables.every(({ isOwned }) => isOwned)
}

function listFailed(checks: readonly (readonly [boolean, string])[]): readonly string[] {
  return checks.filter(([holds]) => !holds).map(([, problem]) => problem)
}

function findServerProblems(shard: ShardCatalog): readonly string[] {
  const { name, server, tables, incompleteMigration } = shard
  const cyclic = orderByReferences(tables).cyclic.map((table) => table.name)
  return listFailed([
    [!server.isStandby && !server.isReadOnly, `shard '${name}' is read-only. Use its primary`],
    [
      incompleteMigration === null,
      `the migration ${incompleteMigration} is incomplete on shard '${name}'. Run \`holdfast migrate\``,
    ],
    [
      server.canSkipTriggers || cyclic.length === 0,
      `the foreign keys of ${cyclic.join(', ')} form a cycle. ${grantSkipping(name)}`,
    ],
  ])
}

function grantSkipping(shard: string): string {
  return `On shard '${shard}', GRANT SET ON PARAMETER session_replication_role to the mover's role (on PostgreSQL 14, make it SUPERUSER)`
}

function findShapeProblems(table: Table, { tables }: ShardCatalog): readonly string[] {
  const { name, declared } = table
  const isSharded = (other: string): boolean =>
    tables.some((each) => each.name === other || each.leaves.includes(other))
  return [
    ...listFailed([
      [table.isTable, `${name} must be an ordinary or a partitioned table`],
      [!table.usesInheritance, `${name} uses inheritance. Declare only whole, partitioned tables`],
      [table.key !== null, `${name} has no column ${declared.column}`],
    ]),
    ...table.foreignKeys
      .filter(({ child }) => !isSharded(child))
      .map(({ child }) => `${child} references ${name} but is not sharded. Shard it too`),
    ...table.triggers
      .filter(({ firesOnReplica }) => firesOnReplica)
      .map(
        (trigger) =>
          `the trigger ${trigger.name} on ${name} would fire for copied rows. Enable it without ALWAYS or REPLICA`,
      ),
  ]
}

function findPrivilegeProblems(table: Table, shard: ShardCatalog): readonly string[] {
  const role = `the role on shard '${shard.name}'`
  return listFailed([
    [table.isWritable, `${role} needs SELECT, INSERT and DELETE on ${table.name}`],
    [
      !table.hidesRows,
      `row-level security hides rows of ${table.name} from ${role}. Use a role with BYPASSRLS`,
    ],
    [
      table.triggers.length === 0 || shard.server.canSkipTriggers,
      `the triggers on ${table.name} would fire for moved rows. ${grantSkipping(shard.name)}`,
    ],
  ])
}

function findSequenceProblems({ name: shard, sequences }: ShardCatalog): readonly string[] {
  return [...sequences.values()].flatMap(({ name, increment, cache, canUpdate }) =>
    listFailed([
      [cache === 1 && increment > 0, `the sequence ${name} must ascend and have CACHE 1`],
      [canUpdate, `the role on shard '${shard}' needs SELECT and UPDATE on the sequence ${name}`],
    ]),
  )
}

/** Each shard has its own copy of a sequence, so two shards can issue the same number. */
function findCollisions(
  table: Table,
  source: ShardCatalog,
  target: ShardCatalog,
): readonly string[] {
  const { name, key, sequences, uniqueKeys } = table
  return sequences.flatMap(({ column, increment }, position) => {
    const isUniqueAcrossKeys = uniqueKeys.some(
      (columns) => columns.includes(column) && !columns.includes(key?.name ?? ''),
    )
    if (!isUniqueAcrossKeys && column !== key?.name) return []
    const label = labelOf(table, position)
    const [one, other] = [source, target].map(({ sequenceValues }) => sequenceValues.get(label))
    // A missing or unreadable sequence is reported as a problem of its own.
    if (one === undefined || other === undefined) return []
    const isInterleaved =
      source.sequences.get(label)?.increment === increment &&
      (one - other) % BigInt(increment) !== 0n
    if (isInterleaved) return []
    return `${name}.${column} is unique and comes from a sequence, so rows of different shards can collide. Add the shard key to the unique index, use UUIDs, or give all shards the same INCREMENT BY and each its own offset with RESTART WITH`
  })
}

function findDifferences(source: ShardCatalog, target: ShardCatalog): readonly string[] {
  const shards = `shards '${source.name}' and '${target.name}'`
  const tables = source.tables.flatMap(({ declared, definition }) => {
    const other = target.tables.find((each) => each.declared === declared)?.definition ?? definition
    const longer = other.length > definition.length ? other : definition
    const index = longer.findIndex((_, position) => definition[position] !== other[position])
    if (index === -1) return []
    const [one, another] = [definition, other].map((each) => each[index] ?? 'nothing')
    return `${declared.name} differs between ${shards}: "${one}" versus "${another}". Make the tables identical`
  })
  return [
    ...listFailed([
      [
        source.schemaVersion === target.schemaVersion,
        `${shards} have different migrations. Run \`holdfast migrate\``,
      ],
      [source.server.encoding === target.server.encoding, `${shards} have different encodings`],
    ]),
    ...tables,
  ]
}
