/**
 * Tells the core in which shard each piece of work runs, and checks that jobs stay in the bucket of their handler.
 */
import type { ShardRouter } from '../../../services/context/shards.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { InvalidValues, PlacementOf } from '../../../core/runtime/placement.ts'
import type { Job } from '../../../core/model/jobs/job.ts'
import type { Principal } from '../../../core/model/principal.ts'

/** Returns the placement for the worker of one shard. */
export function placementOn(
  shards: ShardRouter<ServiceContext>,
  name: string,
): PlacementOf<ServiceContext> {
  return {
    name,
    isSharded: true,
    // The shards are added one by one, each after its worker has been created.
    get databases() {
      return shards.all.length
    },
    get isFirst() {
      return shards.all[0]?.name === name
    },
    runtimeFor: (_own, target) => shards.contextFor(target),
    keylessRuntime: () => shards.unsharded,
    placeEvent: ({ shardBy }, received, type) => shardBy && shards.place(shardBy, received, type),
    assertHasKey(own, values, kind) {
      if (own !== shards.unsharded) return
      throw values.invalidValue(
        `the ${kind} of a sharded service can be used only by a handler that has a shard key`,
      )
    },
    checkNewJob,
    assertRateKeyIsHere,
  }
}

/**
 * A job commits with the handler that enqueues it, so both must be in one bucket. So must all jobs that share a
 * `maxPerKey` or an order, because each shard sees only its own jobs.
 */
function checkNewJob(
  { shards, bucket }: ServiceContext,
  job: Job,
  principal: Principal | undefined,
  values: InvalidValues,
): ((input: unknown, key: string) => string) | undefined {
  const { shardBy, concurrency, rate } = job
  const name = job.workflow ?? job.name
  if (shards === undefined || shardBy === undefined) return undefined
  return (input, key) => {
    const placed = shards.place(shardBy, { input, principal }, `job '${name}'`)
    if (placed.bucket !== (bucket ?? placed.bucket))
      throw values.invalidValue(
        `'${name}' must have the same shard key as the handler that ${job.workflow ? 'starts' : 'enqueues'} it`,
      )
    const isPerKey = (job.isOrdered ?? concurrency.maxPerKey ?? rate?.maxPerKey) !== undefined
    if (!isPerKey || placed.key === key || placed.key === principal?.tenant) return placed.key
    throw values.invalidValue(
      `'${name}' ${job.isOrdered ? 'is ordered' : 'has a maxPerKey'}, so its shard key must be its \`key\` or its tenant`,
    )
  }
}

/**
 * The shard key of the jobs with a key is either the tenant or that key (`checkNewJob`). If `shardBy` fails without an
 * input, it must be the key.
 */
function assertRateKeyIsHere(
  { shards, bucket }: ServiceContext,
  { name, shardBy }: Job,
  principal: Principal | undefined,
  key: string,
  values: InvalidValues,
): void {
  if (shards === undefined || shardBy === undefined) return
  const bucketBy = (keyOf: typeof shardBy): number =>
    shards.place(keyOf, { input: undefined, principal }, `job '${name}'`).bucket
  let placed: number
  try {
    placed = bucketBy(shardBy)
  } catch {
    placed = bucketBy(() => key)
  }
  if (placed !== bucket)
    throw values.invalidValue(`setRate needs a handler with the shard key of the jobs of '${name}'`)
}
