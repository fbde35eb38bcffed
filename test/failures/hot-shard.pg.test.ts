/**
 * S2: one tenant takes half the traffic.
 *
 * A service on two shards gets a third. The load of a shard is the number of rows that new traffic
 * adds to its database, so it does not depend on the measurement that the plan uses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import { readMigrations } from '../../src/services/host/migrations.ts'
import { serviceContextOf, type ServiceHost } from '../../src/services/host/host.ts'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { readGauges } from '../../src/services/metrics/gauges.ts'
import { applyPlan } from '../../src/extensions/sharding/rebalancing/apply-plan.ts'
import type { PlanRequest } from '../../src/extensions/sharding/rebalancing/operations.ts'
import { bucketOf } from '../../src/extensions/sharding/routing/bucket.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import {
  database,
  tenants,
  usageService,
} from '../extensions/sharding/rebalancing/tenants/system.ts'
import { type DatabaseEngine, engines } from '../support/databases.ts'
import { ManualNetwork } from '../support/manual-world.ts'
import { ShardedDatabases } from '../../src/extensions/sharding/sharded-databases.ts'
import { EXTENSIONS } from '../../src/serve/extensions.ts'

const HOT_TENANT = 'acme'
const COMMANDS = 400
const LONG = { windowMs: 300_000 }

for (const engine of engines) {
  test(`${engine.name}: with equal numbers of buckets, a third shard leaves one shard hot`, async () => {
    await using cluster = await startCluster(engine)

    // Before any traffic, a plan can only count buckets.
    const plan = await cluster.apply({ kind: 'rebalance', drain: [] })

    assert.equal(plan.basis, 'buckets')
    assert.ok(plan.shards.every(({ after }) => after.buckets >= 21))
    assert.ok(Math.max(...(await cluster.sendTraffic('after'))) > 0.6)
  })

  test(`${engine.name}: the plan isolates the tenant, and the load falls as predicted`, async () => {
    await using cluster = await startCluster(engine)
    assert.ok(Math.max(...(await cluster.sendTraffic('before'))) > 0.7)
    const [hottest] = (await cluster.operator.status(LONG)).hotKeys
    assert.equal(hottest?.key, HOT_TENANT)
    assert.ok(Math.abs(hottest.share - 0.5) < 0.02)

    const plan = await cluster.apply({ kind: 'rebalance', drain: [] })
    const shares = await cluster.sendTraffic('after')

    const { buckets, findings } = await cluster.operator.status(LONG)
    const onThird = [...buckets.keys()].filter((bucket) => buckets[bucket]?.shard === 'c')
    assert.deepEqual(onThird, [bucketOf(database.sharding, HOT_TENANT)])
    assert.ok(Math.max(...shares) < 0.53)
    for (const [index, { after }] of plan.shards.entries())
      assert.ok(
        Math.abs((shares[index] ?? 0) - after.share) < 0.05,
        JSON.stringify({ plan, shares }),
      )
    assert.partialDeepStrictEqual(findings, [{ kind: 'hot-key', shard: 'c', canMovingHelp: false }])
    const gauges = readGauges(tenants, [await cluster.host.inspect()], EXTENSIONS)
    const ofThird = gauges.filter(({ labels }) => labels.shard === 'c')
    assert.equal(ofThird.find(({ metric }) => metric === 'shardBuckets')?.value, 1)
    assert.ok((ofThird.find(({ metric }) => metric === 'shardRate')?.value ?? 0) > 0)
    assert.doesNotMatch(JSON.stringify([gauges, cluster.events]), new RegExp(HOT_TENANT))
  })
}

/** Starts the service on two shards, and then two instances that also have an empty third one. */
async function startCluster(engine: DatabaseEngine) {
  await using stack = new AsyncDisposableStack()
  const pools: [string, ConnectionPool][] = []
  // The hosts share the pools, so none of them may close one.
  for (const name of ['a', 'b', 'c'])
    pools.push([name, { ...stack.use(await engine.fresh()), close: async () => {} }])
  const events: unknown[] = []
  const start = async (count: number): Promise<ServiceHost> => {
    const host = await startHost(new Map(pools.slice(0, count)), events)
    return stack.adopt(host, async () => host.drain())
  }
  await (await start(2)).drain()
  const hosts = [await start(3), await start(3)] as const
  const operator = shardsOf(hosts[0]).operator
  const shards = serviceContextOf(hosts[0]).shards?.all
  assert.ok(operator !== undefined && shards !== undefined)
  const resources = stack.move()
  return {
    host: hosts[0],
    operator,
    events,
    async apply(request: PlanRequest) {
      const options = { method: 'held', maxPauseMs: 60_000, actor: 'test' } as const
      const plan = await operator.plan({ ...request, ...LONG, method: options.method })
      assert.ok((await applyPlan(operator, plan, options, { batchSize: 64 })).isComplete)
      return plan
    },
    /** Returns each shard's fraction of the commands. Only one instance sees the hot tenant. */
    async sendTraffic(round: string): Promise<number[]> {
      for (let index = 0; index < COMMANDS; index += 2) {
        await hit(hosts[0], `${round}-tenant-${index}`, `${round}-${index}`)
        await hit(hosts[1], HOT_TENANT, `${round}-${index + 1}`)
      }
      for (const host of hosts) await shardsOf(host).router.load.flush()
      const counts = shards.map(async ({ context }) =>
        context.database.query('select from hits where id like $1', [`${round}-%`]),
      )
      return (await Promise.all(counts)).map(({ rows }) => rows.length / COMMANDS)
    },
    [Symbol.asyncDispose]: async () => resources.disposeAsync(),
  }
}

async function startHost(
  shards: ReadonlyMap<string, ConnectionPool>,
  events: unknown[],
): Promise<ServiceHost> {
  const connections = shards.get('a')
  assert.ok(connections !== undefined)
  // The clock is frozen, so that the host does not shed load on a slow machine.
  const clock = { monotonicMs: () => 0, wallMs: () => nodeClock.wallMs() }
  const host = assembleHost({
    service: usageService,
    system: tenants,
    world: { clock, timers: nodeTimers, random: nodeRandom, network: new ManualNetwork() },
    connections,
    shards,
    migrations: await readMigrations(usageService),
    resolve: () => '',
    public: { timeoutMs: 60_000 },
    onTelemetry: (event) => void events.push(event),
  })
  await host.start()
  return host
}

async function hit(host: ServiceHost, tenant: string, id: string): Promise<void> {
  const { status, body } = await host.handlePublic({
    method: 'POST',
    path: '/hits',
    headers: { 'content-type': 'application/json' },
    readBody: async () => new TextEncoder().encode(JSON.stringify({ tenant, id })),
    signal: new AbortController().signal,
  })
  assert.ok(status < 300, new TextDecoder().decode(body))
}

function shardsOf(host: ServiceHost): ShardedDatabases {
  const { databases } = host
  assert.ok(databases instanceof ShardedDatabases)
  return databases
}
