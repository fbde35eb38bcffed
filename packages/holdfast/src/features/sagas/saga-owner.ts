/**
 * Finds the shard of a saga, for operators, who know its name and ID but not its shard key.
 */
import { type Database, DatabaseView, isOwnedSql } from '../../db/index.ts'
import { assert } from '../../base/errors/index.ts'

/**
 * Returns the database that owns a saga, fenced for its bucket. If no shard has the saga, it returns
 * one on which the saga is not found either.
 *
 * @throws HF_DB_* if the saga was not found and a shard did not respond.
 */
export async function databaseOfSaga(
  shards: readonly Database[],
  { name, id }: { readonly name: string; readonly id: string },
): Promise<Database> {
  const lookups = shards.map(async (database) => {
    const { rows } = await database.query<{ bucket: number; isOwned: boolean }>(
      `select bucket, ${isOwnedSql()} as "isOwned" from hf.saga where name = $1 and id = $2`,
      [name, id],
    )
    return rows.map(({ bucket, isOwned }) => ({ database, bucket, isOwned }))
  })
  const settled = await Promise.allSettled(lookups)
  const copies = settled.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  // During a cut-over no copy is owned, and the fence reports that.
  const found = copies.find(({ isOwned }) => isOwned) ?? (await Promise.all(lookups)).flat()[0]
  assert(shards[0] !== undefined, 'a service has a database')
  if (found === undefined || found.bucket < 0) return found?.database ?? shards[0]
  const { database, bucket } = found
  return new DatabaseView(
    () => database,
    (options, work) => database.transaction({ ...options, bucket }, work),
  )
}
