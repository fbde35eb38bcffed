/**
 * Compares the mover's declaration of the service with the shards.
 *
 * The mover may run from another release than the service. With another bucket function it would
 * move and delete the wrong rows, and with fewer tables it would leave rows behind.
 */
import type { Executor } from '../../../db/index.ts'
import type { Sharding } from '../../../model/index.ts'
import { findUndeclaredTables } from '../routing/index.ts'
import { refusal } from './errors.ts'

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

/** Describes each table of the source that the declaration does not mention. */
export async function findUnknownTables(
  source: Executor,
  sharding: Sharding,
): Promise<readonly string[]> {
  return (await findUndeclaredTables(source, sharding)).map(
    (table) =>
      `the table ${table} is in neither tables nor unshardedTables, so its rows would be left behind. ${USE_DEPLOYED_RELEASE}, or declare the table`,
  )
}
