/**
 * Compares the mover's declaration of the service with the shards.
 *
 * The mover may run from another release than the service. With another bucket function it would
 * move and delete the wrong rows, and with fewer tables it would leave rows behind.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import type { Executor } from '../../../core/db/connection.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import { findKeyColumnProblems, findUndeclaredTables } from '../routing/table-check.ts'
import { FRAMEWORK_TABLES } from '../routing/bucket-tables.ts'
import { SERVICE_ROLES_SQL } from '../routing/service-relations.ts'
import { MoveAborted, refusal } from './errors.ts'
import type { MoveRun } from './move-run.ts'

const USE_DEPLOYED_RELEASE = 'Run the command from the release that is deployed'

/** @throws HF_MOVE_REFUSED if the data was placed with another bucket function. */
export async function assertSameBuckets(
  directory: Executor,
  { buckets, keyType }: Sharding,
): Promise<void> {
  const { rows } = await directory.query<{ buckets: number; keyType: string }>(
    'select buckets, key_type as "keyType" from hf.shard_identity',
  )
  const [stored] = rows
  if (stored === undefined || (stored.buckets === buckets && stored.keyType === keyType)) return
  throw refusal(
    `this release declares ${buckets} buckets and the keyType '${keyType}', but the data was placed with ${stored.buckets} buckets and '${stored.keyType}'. ${USE_DEPLOYED_RELEASE}`,
  )
}

interface Inventory {
  readonly unknownFrameworkTables: readonly string[]
  /** Sharded by the release that started last, but not with the given key columns. */
  readonly otherShardedTables: readonly string[]
  readonly hasLargeObjects: boolean
}

const SELECT_INVENTORY = `
  select array(select oid::regclass::text from pg_class
      where relnamespace = (select relnamespace from pg_class where oid = 'hf.inbox'::regclass)
        and relkind in ('r', 'p') and relname <> all($1::text[]) order by 1 limit 20) as "unknownFrameworkTables",
    array(select key from hf.shard_identity, jsonb_each(sharded_tables)
      where value is distinct from $2::text::jsonb -> key order by 1) as "otherShardedTables",
    exists (select from pg_largeobject_metadata where lomowner in (${SERVICE_ROLES_SQL})) as "hasLargeObjects"`

/** Describes the data of the source that a move with this declaration would leave behind. */
export async function findUnknownTables(
  source: Executor,
  sharding: Sharding,
): Promise<readonly string[]> {
  const params = [FRAMEWORK_TABLES, JSON.stringify(sharding.tables)]
  const [found] = (await source.query<Inventory>(SELECT_INVENTORY, params)).rows
  assert(found !== undefined, 'a select without a table returns a row')
  const largeObjects =
    'the service has large objects, which would be left behind. Store their data in a bytea column, and remove them with lo_unlink'
  return [
    ...(await findUndeclaredTables(source, sharding)).map(
      (table) =>
        `the table ${table} is in neither tables nor unshardedTables, so its rows would be left behind. ${USE_DEPLOYED_RELEASE}, or declare the table`,
    ),
    ...found.otherShardedTables.map(
      (table) =>
        `the release that started last shards the table ${table}, but this one does not, or by another column. ${USE_DEPLOYED_RELEASE}`,
    ),
    ...found.unknownFrameworkTables.map(
      (table) =>
        `this version of Holdfast does not know its table ${table}, so its rows would be left behind. Run the command with the version that created the table, even if the service was rolled back, or move the table to another schema if it is yours`,
    ),
    ...(found.hasLargeObjects ? [largeObjects] : []),
  ]
}

/**
 * Checks that the move covers everything that the source stores in buckets. Call it after the seal,
 * because until then a release can begin to store something else.
 *
 * @throws MoveAborted
 */
export async function assertNothingLeftBehind(
  source: Executor,
  { sharding, scope }: MoveRun,
): Promise<void> {
  const problems = [
    ...(await findUnknownTables(source, sharding)),
    ...(await findKeyColumnProblems(source, sharding)),
  ]
  for (const table of Object.keys({ ...scope.tables, ...sharding.tables })) {
    if (scope.tables[table] === sharding.tables[table]) continue
    problems.push(
      `the release that started the move declares the table ${table} differently. Start the move again`,
    )
  }
  if (!scope.hasStreams && (await source.query('select from hf.stream limit 1')).rows.length > 0)
    problems.push(`the service has streams that the move has not copied. ${USE_DEPLOYED_RELEASE}`)
  if (problems.length > 0) throw new MoveAborted(problems.join('; '))
}
