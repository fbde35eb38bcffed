/**
 * The combined system (`test/combined/system.ts`) on real PostgreSQL, in two processes.
 *
 * A hostile tenant's events and workflows fail throughout. After each disruption, every other tenant must
 * complete a round that uses all features. At the end, nothing may be lost, repeated or leaked.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bucketOf } from '../../packages/holdfast/src/features/sharding/routing/index.ts'
import { assertBackgroundWorkRanOnce } from '../combined/checks.ts'
import { assertSettled, createDriver, operate, PAUSE_MS } from '../combined/clients.ts'
import { Instance, PORTS, startDatabases } from '../combined/deployment.ts'
import { createTenants, runTenants } from '../combined/tenants.ts'
import { database } from '../combined/wallets.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { byLevel } from '../support/level.ts'

/** The smaller backlog still has more jobs than the eight slots. */
const BACKLOG = byLevel({ push: 12, full: 60 })

test('all features work together during crashes, a deploy, moves and a rebuild', async (t) => {
  await using stack = new AsyncDisposableStack()
  const databases = await startDatabases(stack)
  const { cluster, environment, read } = databases
  const port = await freePorts(2 * PORTS)
  const one = stack.use(new Instance(port, environment))
  const two = stack.use(new Instance(port + PORTS, environment))
  await Promise.all([one.start(1), two.start(1)])

  const tenants = createTenants(
    createDriver({ origins: () => [one.origin, two.origin], pauseMs: PAUSE_MS, signal: t.signal }),
  )
  const everyone = [...tenants.honest, tenants.hostile]
  const cli = (...args: string[]) => operate(databases, ...args)
  const moveAllTo = async (shard: string): Promise<void> => {
    const buckets = new Set(everyone.map(({ name }) => bucketOf(database.sharding, name)))
    await cli('shards', 'move', [...buckets].join(), '--to', shard, '--max-pause', '60s')
  }
  const disruptions: Record<string, () => Promise<unknown>> = {
    'nothing but the hostile tenant': async () => {},
    'a deploy that adds features': async () => {
      await one.stop('SIGTERM')
      await one.start(2)
      await two.stop('SIGKILL')
      await two.start(2)
      await eventually(async () =>
        assert.deepEqual(
          await read('wallets', `select from hf.projection where state <> 'live'`),
          [],
        ),
      )
    },
    'a move while a process crashes': () =>
      Promise.all([moveAllTo('b'), one.stop('SIGKILL').then(() => one.start(2))]),
    'a rebuild and a crash of a database server': async () => {
      await cli('projections', 'rebuild', 'balances@2', '--yes')
      await cluster.primary.crash()
      await cluster.primary.start()
    },
    'a move back': () => moveAllTo('a'),
  }

  let isFinished = false
  const disrupt = async (): Promise<void> => {
    for (const [name, disruption] of Object.entries(disruptions)) {
      await disruption()
      // The round that is running may have begun before the disruption ended.
      const goals = tenants.honest.map((tenant) => ({ tenant, rounds: tenant.rounds + 2 }))
      await eventually(() =>
        assert.ok(
          goals.every(({ tenant, rounds }) => tenant.rounds >= rounds),
          `progress after ${name}`,
        ),
      )
    }
    isFinished = true
  }
  await Promise.all([runTenants(tenants, BACKLOG, () => isFinished), disrupt()])

  await eventually(() => assertSettled(databases, everyone))
  await assertBackgroundWorkRanOnce(read)
})
