/**
 * The health checks of a sharded service.
 *
 * An instance is ready while any shard can be read. All instances use the same shards, so failing
 * for one shard would take the others down too. A relay sees the service as healthy only if
 * every shard accepts writes, because it would otherwise count an outage against the event.
 */
import { assert } from '../../core/base/errors/assert.ts'
import type { HealthChecks, Readiness } from '../../services/host/health.ts'

/** Combines the checks of the shards, by name. */
export function combineShardHealth(shards: ReadonlyMap<string, HealthChecks>): HealthChecks {
  const ask = async (
    check: keyof HealthChecks,
  ): Promise<readonly (readonly [string, Readiness])[]> =>
    Promise.all([...shards].map(async ([name, each]) => [name, await each[check]()] as const))
  return {
    async instance() {
      const results = await ask('instance')
      return summarize(
        results,
        results.find(([, each]) => each.ready),
      )
    },
    async consumer() {
      const results = await ask('consumer')
      return summarize(
        results,
        results.find(([, each]) => !each.ready),
      )
    },
  }
}

function summarize(
  results: readonly (readonly [string, Readiness])[],
  decisive = results[0],
): Readiness {
  assert(decisive !== undefined, 'a sharded service has a shard')
  const shards = results.map(
    ([name, { reads, writes, code, relay }]) =>
      [
        name,
        {
          reads,
          writes,
          ...(code === undefined ? {} : { code }),
          ...(relay === undefined ? {} : { relay }),
        },
      ] as const,
  )
  return { ...decisive[1], shards: Object.fromEntries(shards) }
}
