/**
 * Lets the admin methods treat the shards of a service as one database.
 */
import type { ServiceContext } from '../execution/context/index.ts'
import type { Database } from '../db/index.ts'
import type { FailureCause } from '../events/index.ts'
import { databaseOfSaga } from './sagas/index.ts'

/** Runs `work` on each database of the service. It fails if one of them does. */
export async function onEachShard<T>(
  context: ServiceContext,
  work: (context: ServiceContext) => Promise<T>,
): Promise<T[]> {
  return Promise.all((context.shards?.all ?? [{ context }]).map((each) => work(each.context)))
}

/** Returns the database through which an operator reaches one saga. */
export async function sagaDatabase(
  { shards, database }: ServiceContext,
  saga: { readonly name: string; readonly id: string },
): Promise<Database> {
  if (shards === undefined) return database
  return databaseOfSaga(
    shards.all.map(({ context }) => context.database),
    saga,
  )
}

/** Adds up the causes that several shards have in common, most frequent first. */
export function mergeCauses(causes: readonly FailureCause[]): readonly FailureCause[] {
  const groups = Map.groupBy(causes, ({ edge, event, cause }) => `${edge} ${event} ${cause}`)
  return [...groups.values()]
    .map((group) =>
      group.reduce((a, b) => ({
        ...(a.oldestMs >= b.oldestMs ? a : b),
        count: a.count + b.count,
        keys: a.keys + b.keys,
      })),
    )
    .toSorted((a, b) => b.count - a.count)
}
