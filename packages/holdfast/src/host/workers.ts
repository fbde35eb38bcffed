/**
 * Lists the background workers of a service.
 */
import type { ServiceContext } from '../execution/context/index.ts'
import type { BackgroundWorker } from '../execution/background/index.ts'
import { createBackfillWorker } from '../features/event-sourcing/followers/index.ts'
import { createLeaderWorker } from '../features/leaders/index.ts'
import type { CallFactory } from '../rpc/index.ts'
import { createSagaWorker } from '../features/sagas/index.ts'
import { createScheduler } from '../features/schedules/index.ts'
import { createProjectionWorker } from '../features/event-sourcing/projections/index.ts'

/** Creates a worker, or returns `undefined` if the service declares no work of this kind. */
type WorkerFactory = (
  serviceContext: ServiceContext,
  calls: CallFactory,
) => BackgroundWorker | undefined

/** In a sharded service, these run on every shard. */
const FACTORIES: readonly WorkerFactory[] = [createSagaWorker, createProjectionWorker]

/** In a sharded service, these run only on the first shard. */
const SERVICE_FACTORIES: readonly WorkerFactory[] = [
  createScheduler,
  createLeaderWorker,
  createBackfillWorker,
]

/** Creates the workers that the service's declaration needs. */
export function createWorkers(
  serviceContext: ServiceContext,
  calls: CallFactory,
): readonly BackgroundWorker[] {
  const { shards, shard } = serviceContext
  const workers = FACTORIES.flatMap((create) => create(serviceContext, calls) ?? [])
  if (shard !== shards?.all[0]?.name) return workers
  const unsharded = shards?.unsharded ?? serviceContext
  return [...workers, ...SERVICE_FACTORIES.flatMap((create) => create(unsharded, calls) ?? [])]
}
