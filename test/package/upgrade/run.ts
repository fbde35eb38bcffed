/**
 * Checks the promises of `docs/library/upgrades.md` with the packages of the previous minor version, on PostgreSQL.
 *
 * An order starts jobs, runs and events, which a vendor's outage holds in each of their states. It also has a backlog,
 * which the queue's limits hold back. The test upgrades, runs both versions side by side, rolls back and upgrades
 * again. Each version finishes orders of the other one, and each effect must happen once.
 * `test/chaos/framework-upgrade.system.test.ts` has the rolling upgrade to the next build.
 */
import assert from 'node:assert/strict'
import { freePorts } from '../../support/free-ports.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { startPostgres } from '../../support/postgres-server.ts'
import { Deployment, PORTS_PER_INSTANCE } from './deployment.ts'
import { buildPreviousVersion, installReleases } from './releases.ts'
import { startVendor } from './vendor.ts'

const TABLES = `create table effect (order_id text, what text, release text, position serial);
  create table slot (name text, at timestamptz, release text)`

/** A background loop's broken statement shows only in the log. Drains and a busy machine cause the excluded codes. */
const UNEXPECTED_ERROR = /"event_type":"error"(?!,"code":"\w+(?:INTERRUPTED|TIMEOUT|DEADLINE)).*/

/**
 * A claim that has begun before its functions and types were replaced is rolled back, as the changelog says. It cannot
 * cast a row (42846), or does not find a dropped object (XX000).
 */
const REPLACED_CLAIM = /"code":"HF_DB_STATEMENT_FAILED".*\((?:42846|XX000)\).*#claim /

export async function checkUpgrade(): Promise<void> {
  const projects = await installReleases(await buildPreviousVersion())
  await using stack = new AsyncDisposableStack()
  const { url } = stack.adopt(await startPostgres(), (server) => server.stop())
  await queryOnce(url, TABLES)
  const vendor = stack.use(await startVendor())
  const port = await freePorts(2 * PORTS_PER_INSTANCE)
  const shop = stack.use(new Deployment(projects, url, vendor, port))
  try {
    await upgrade(shop)
    const replacedClaims = new Set(
      shop
        .logs('previous')
        .split('\n')
        .filter((line) => REPLACED_CLAIM.test(line)),
    )
    await runSideBySide(shop)
    await rollBack(shop)
    await upgradeAgain(shop)
    await shop.assertEverythingRanOnce()
    for (const release of ['previous', 'current'] as const) {
      const errors = shop
        .logs(release)
        .split('\n')
        .filter((line) => UNEXPECTED_ERROR.test(line) && !replacedClaims.has(line))
      assert.deepEqual(errors, [], release)
    }
  } catch (error) {
    console.error(shop.logs('previous'), shop.logs('current'))
    throw error
  }
}

/** Migrates while the previous version runs, and after it has left orders behind in a drain and in a crash. */
async function upgrade(shop: Deployment): Promise<void> {
  for (const [order, signal] of [
    ['drain', 'SIGTERM'],
    ['crash', 'SIGKILL'],
  ] as const) {
    await shop.start('previous')
    await shop.leaveInFlight(order, 'previous')
    await shop.stop('previous', signal)
  }
  await shop.start('previous')
  await shop.leaveInFlight('migration', 'previous')
  await shop.prepare('current')
  await shop.start('current')
}

/** The workers of both versions finish one order of each. The current version then finishes the others alone. */
async function runSideBySide(shop: Deployment): Promise<void> {
  await shop.leaveInFlight('beside', 'current')
  await shop.signal(['drain', 'crash', 'migration', 'beside'])
  await shop.finish(['migration', 'beside'], 'previous')
  await shop.stop('previous', 'SIGTERM')
  await shop.finish(['drain', 'crash'], 'current')
}

/** The previous version finishes an order that the current one has stored. The migrations stay applied. */
async function rollBack(shop: Deployment): Promise<void> {
  await shop.leaveInFlight('rollback', 'current')
  await shop.waitForSchedules('crash', 'current')
  await shop.prepare('previous')
  await shop.start('previous')
  await shop.signal(['rollback'])
  await shop.stop('current', 'SIGTERM')
  await shop.finish(['rollback'], 'previous')
  await shop.waitForSchedules('rollback', 'previous')
}

/** The current version continues runs that the previous one has changed, without knowing their newer columns. */
async function upgradeAgain(shop: Deployment): Promise<void> {
  await shop.stop('previous', 'SIGTERM')
  await shop.start('current')
  await shop.closeBacklogs('current')
  await shop.stop('current', 'SIGTERM')
}
