/**
 * A rolling upgrade from this build of Holdfast to that of `next-build.ts`, and a rollback (Q4).
 *
 * The combined system (`test/combined/system.ts`) runs in two processes. Its own release adds features with the upgrade.
 * The rollback meets shard moves, a rebuild and crashes of a process and a database server. After each step, two tenants
 * must complete a round that uses all features. The events, workflows and jobs of a hostile third tenant keep failing
 * until the end, so each build continues what the other has stored. Nothing may be lost, repeated or leaked.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bucketOf } from '../../src/extensions/sharding/routing/bucket.ts'
import { assertBackgroundWorkRanOnce, assertNothingLostOrLeaked } from '../combined/checks.ts'
import { createTenants, runTenants } from '../combined/tenants.ts'
import { database } from '../combined/wallets.ts'
import { holdOpen, waitingFor } from '../core/db/upgrades/next-version.ts'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { createDriver, PAUSE_MS } from '../combined/clients.ts'
import { Instance, PORTS, startDatabases } from '../combined/deployment.ts'
import { SOURCE_NODE_FLAGS } from '../support/node-options.ts'
import { byLevel } from '../support/level.ts'

const NEXT_BUILD = {
  execArgv: [...SOURCE_NODE_FLAGS, '--import', new URL('next-build.ts', import.meta.url).href],
}

/** The smaller backlog still has more jobs than the eight slots. */
const BACKLOG = byLevel({ push: 10, full: 60 })

const UNFINISHED = [
  'waiting_event',
  'job where expires_at is null and run_id is not null',
  'job where expires_at is null and run_id is null',
]

test('no work is lost or repeated in an upgrade, a rollback, moves and crashes', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { cluster, environment, read } = await startDatabases(stack)
  const port = await freePorts(2 * PORTS)
  const one = stack.use(new Instance(port, environment))
  const two = stack.use(new Instance(port + PORTS, environment))
  await Promise.all([one.start(1), two.start(1)])

  const tenants = createTenants(
    createDriver({ origins: () => [one.origin, two.origin], pauseMs: PAUSE_MS, signal: t.signal }),
  )
  const everyone = [...tenants.honest, tenants.hostile]
  const cli = async (...args: string[]): Promise<void> => {
    const { code, out, errors } = await runCli([...args, 'test/combined'], environment)
    assert.equal(code, 0, out + errors)
  }
  const moveAllTo = async (shard: string): Promise<void> => {
    const buckets = new Set(everyone.map(({ name }) => bucketOf(database.sharding, name)))
    await cli('shards', 'move', [...buckets].join(), '--to', shard, '--max-pause', '60s')
  }
  const untilProjectionsAreLive = () =>
    eventually(async () =>
      assert.deepEqual(
        await read('wallets', `select from hf.projection where state <> 'live'`),
        [],
      ),
    )
  const expectProgress = async (when: string): Promise<void> => {
    // The round that is running may have begun earlier.
    const goals = tenants.honest.map((tenant) => ({ tenant, rounds: tenant.rounds + 2 }))
    await eventually(() =>
      assert.ok(
        goals.every(({ tenant, rounds }) => tenant.rounds >= rounds),
        `progress ${when}`,
      ),
    )
    t.diagnostic(`progress ${when} at ${Math.round(process.uptime())} s`)
  }
  const expectWorkOfBothBuilds = async (): Promise<void> => {
    for (const rows of UNFINISHED) {
      const found = await read('wallets', `select distinct build from hf.${rows}`)
      assert.deepEqual(
        new Set(found.map(({ build }) => build)),
        new Set(['previous', 'next']),
        rows,
      )
    }
  }

  let isFinished = false
  const deploy = async (): Promise<void> => {
    await expectProgress('before the upgrade')
    await one.stop('SIGTERM')
    const backup = stack.use(await holdOpen(environment.DATABASE_URL_WALLETS, 'table hf.inbox'))
    const endBackup = async (): Promise<void> => {
      await eventually(async () =>
        assert.ok((await read('wallets', waitingFor('PgSleep'))).length > 0),
      )
      await backup[Symbol.asyncDispose]()
    }
    await Promise.all([one.start(2, NEXT_BUILD), endBackup()])
    await expectProgress('with both builds')
    await two.stop('SIGKILL')
    await two.start(2, NEXT_BUILD)
    await untilProjectionsAreLive()
    await expectProgress('after the upgrade')

    await Promise.all([moveAllTo('b'), one.stop('SIGKILL').then(() => one.start(2))])
    await expectProgress('during the rollback, after a move and a crash')
    await two.stop('SIGTERM')
    await two.start(2)
    await cli('projections', 'rebuild', 'balances@2', '--yes')
    await cluster.primary.crash()
    await cluster.primary.start()
    await expectProgress('after the rollback, a rebuild and a crash of a database server')
    await untilProjectionsAreLive()
    await moveAllTo('a')
    await expectProgress('after a move back')
    await expectWorkOfBothBuilds()
    isFinished = true
  }
  await Promise.all([runTenants(tenants, BACKLOG, () => isFinished), deploy()])

  await eventually(() =>
    assertNothingLostOrLeaked(read, everyone, { mayWorkflowsBeCanceled: false }),
  )
  await assertBackgroundWorkRanOnce(read)
})
