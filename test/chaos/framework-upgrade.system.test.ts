/**
 * A rolling upgrade from this build of Holdfast to that of `next-build.ts`, and a rollback (Q4).
 * `test/package/upgrade/run.ts` sets `TEST_PREVIOUS_CHECKOUT`, so that it begins with the previous version instead.
 *
 * Two tenants use all features of the combined system throughout. The events, workflows and jobs of a third
 * stay unfinished until after the rollback, so each build continues what the other has stored.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bucketOf } from '../../packages/holdfast/src/features/sharding/routing/index.ts'
import { assertBackgroundWorkRanOnce, assertNothingLostOrLeaked } from '../combined/checks.ts'
import { createTenants, runTenants } from '../combined/tenants.ts'
import { database } from '../combined/wallets.ts'
import { holdOpen, waitingFor } from '../core/upgrades/next-version.ts'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { createDriver, PAUSE_MS } from '../combined/clients.ts'
import { Instance, PORTS, startDatabases } from '../combined/deployment.ts'
import { SOURCE_NODE_FLAGS } from '../support/node-options.ts'

const PREVIOUS_BUILD = { checkout: process.env['TEST_PREVIOUS_CHECKOUT'] }
const NEXT_BUILD = {
  execArgv: [...SOURCE_NODE_FLAGS, '--import', new URL('next-build.ts', import.meta.url).href],
}

const UNFINISHED = [
  'waiting_event',
  'job where expires_at is null and run_id is not null',
  'job where expires_at is null and run_id is null',
]

test('no work is lost or repeated in a rolling upgrade and a rollback', async (t) => {
  await using stack = new AsyncDisposableStack()
  const { environment, read } = await startDatabases(stack)
  const port = await freePorts(2 * PORTS)
  const one = stack.use(new Instance(port, environment))
  const two = stack.use(new Instance(port + PORTS, environment))
  await Promise.all([one.start(2, PREVIOUS_BUILD), two.start(2, PREVIOUS_BUILD)])

  const tenants = createTenants(
    createDriver({ origins: () => [one.origin, two.origin], pauseMs: PAUSE_MS, signal: t.signal }),
  )
  const everyone = [...tenants.honest, tenants.hostile]
  const cli = async (...args: string[]): Promise<void> => {
    const { code, out, errors } = await runCli([...args, 'test/combined'], environment)
    assert.equal(code, 0, out + errors)
  }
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
    await expectProgress('after the upgrade')

    await one.stop('SIGKILL')
    await one.start(2, PREVIOUS_BUILD)
    await expectProgress('during the rollback')
    await two.stop('SIGTERM')
    await two.start(2, PREVIOUS_BUILD)
    const buckets = new Set(everyone.map(({ name }) => bucketOf(database.sharding, name)))
    await cli('shards', 'move', [...buckets].join(), '--to', 'b', '--max-pause', '60s')
    await expectProgress('after the rollback and a move')
    await expectWorkOfBothBuilds()
    isFinished = true
  }
  await Promise.all([runTenants(tenants, 10, () => isFinished), deploy()])

  await eventually(() =>
    assertNothingLostOrLeaked(read, everyone, { mayWorkflowsBeCanceled: false }),
  )
  await assertBackgroundWorkRanOnce(read)
})
