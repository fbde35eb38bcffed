/**
 * Checks the promises of `docs/library/upgrades.md` with the packages of the previous minor version, on PostgreSQL.
 *
 * An order starts jobs, runs and events, which a vendor's outage holds in each of their states. The test then replaces
 * the instance, ends the outage, and expects each effect once. Version 0.3 cannot work beside this one,
 * so it must stop safely. `test/chaos/framework-upgrade.system.test.ts` has the rolling upgrade to the next build.
 */
import assert from 'node:assert/strict'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { startPostgres } from '../../support/postgres-server.ts'
import type { Program, Project } from '../project.ts'
import { assertFinished, assertInFlight, assertSchedulesRun, assertSlotsRanOnce } from './checks.ts'
import { buildPreviousVersion, installReleases, type Release } from './releases.ts'
import { startVendor, type Vendor } from './vendor.ts'

const TABLES = `create table effect (order_id text, what text, release text, position serial);
  create table slot (name text, at timestamptz, release text)`

/** The offsets of an instance's ports. */
const PORTS = { app: 0, ledger: 1, orders: 2, ordersInternal: 3 }
const PORTS_PER_INSTANCE = 4

/** A broken statement of a background loop shows only in the log. Drains and a busy machine cause the excluded codes. */
const UNEXPECTED_ERROR = /"event_type":"error"(?!,"code":"\w+(?:INTERRUPTED|TIMEOUT|DEADLINE)).*/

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
    await shop.assertEverythingRanOnce()
    assert.equal(UNEXPECTED_ERROR.exec(shop.logs('current'))?.[0], undefined)
  } catch (error) {
    console.error(shop.logs('previous'), shop.logs('current'))
    throw error
  }
}

async function upgrade(shop: Deployment): Promise<void> {
  for (const [order, signal] of [
    ['drain', 'SIGTERM'],
    ['crash', 'SIGKILL'],
  ] as const) {
    await shop.start('previous')
    await shop.leaveInFlight(order, 'previous')
    await shop.stop('previous', signal)
  }
  // This instance is not stopped first. It keeps what it has started until its drain, and claims nothing more.
  await shop.start('previous')
  await shop.leaveInFlight('migration', 'previous')
  await shop.prepare('current')
  await shop.start('current')
  await shop.stop('previous', 'SIGTERM')
  for (const order of ['migration', 'drain', 'crash']) await shop.finish(order, 'current')
  await shop.waitForSchedules('crash', 'current')
  await assert.rejects(shop.prepare('previous'), /HF_MIGRATION_INCOMPATIBLE/)
  await shop.stop('current', 'SIGTERM')
}

/** At most one instance of each release, on one database. */
class Deployment implements AsyncDisposable {
  readonly #projects: Record<Release, Project>
  readonly #url: string
  readonly #vendor: Vendor
  readonly #port: number
  readonly #instances: { release: Release; program: Program }[] = []
  /** The first responses to each order's requests. */
  readonly #responses = new Map<string, readonly string[]>()

  constructor(projects: Record<Release, Project>, url: string, vendor: Vendor, port: number) {
    this.#projects = projects
    this.#url = url
    this.#vendor = vendor
    this.#port = port
  }

  /** Runs the commands that precede a deploy. */
  async prepare(release: Release): Promise<void> {
    for (const command of ['migrate', 'workflows check'])
      for (const folder of ['worker', 'services']) await this.#operate(release, folder, command)
  }

  async start(release: Release): Promise<void> {
    const program = this.#projects[release].start('node main.ts', {
      RELEASE: release,
      DATABASE_URL: this.#url,
      VENDOR_URL: this.#vendor.url,
      APP_PORT: this.#address(release, 'app').port,
      ORDERS_PORT: this.#address(release, 'orders').port,
      HOLDFAST_INTERNAL_PORT_ORDERS: this.#address(release, 'ordersInternal').port,
      HOLDFAST_INTERNAL_PORT_LEDGER: this.#address(release, 'ledger').port,
      LEDGER_URL: this.#address(release, 'ledger').origin,
      HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
    })
    this.#instances.push({ release, program })
    await program.waitFor(/release is ready/)
  }

  async stop(release: Release, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { program } =
      this.#instances.findLast((each) => each.release === release) ?? assert.fail()
    assert.equal(await program.terminate(signal), signal === 'SIGTERM' ? 0 : null)
  }

  async leaveInFlight(order: string, release: Release): Promise<void> {
    this.#responses.set(order, await this.#place(order, release))
    await eventually(() => assertInFlight(this.#url, this.#vendor, order))
  }

  /** Repeats the order's requests, ends its outage, and repairs its failures with the commands of `release`. */
  async finish(order: string, release: Release): Promise<void> {
    assert.deepEqual(await this.#place(order, release), this.#responses.get(order))
    this.#vendor.recover(order)
    await post(new URL(`/approve/${order}`, this.#address(release, 'app')), order)
    await this.#operate(release, 'worker', 'jobs retry task --all --status failed --yes')
    await this.#operate(release, 'services', 'dead-letters redrive --code HF_HANDLER_FAILED --yes')
    await this.#skipDelays(order)
    await eventually(() => assertFinished(this.#url, this.#vendor, order))
  }

  async waitForSchedules(order: string, release: Release): Promise<void> {
    await eventually(() => assertSchedulesRun(this.#url, order, release))
  }

  /** Checks all orders again, because a later instance could have repeated finished work. */
  async assertEverythingRanOnce(): Promise<void> {
    for (const order of this.#responses.keys()) await assertFinished(this.#url, this.#vendor, order)
    await assertSlotsRanOnce(this.#url)
  }

  /** Returns the output of a release's instances, without the failures that the outage causes. */
  logs(release: Release): string {
    return this.#instances
      .filter((each) => each.release === release)
      .flatMap(({ program }) => program.output().split('\n'))
      .filter((line) => !line.includes('The vendor is down.'))
      .join('\n')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#instances.map(({ program }) => program.stop()))
  }

  async #place(order: string, release: Release): Promise<readonly string[]> {
    return [
      await post(new URL(`/start/${order}`, this.#address(release, 'app')), order),
      await post(new URL('/orders', this.#address(release, 'orders')), order),
    ]
  }

  /** Makes the work due that would wait for minutes or a day. */
  async #skipDelays(order: string): Promise<void> {
    await queryOnce(
      this.#url,
      `update hf.job
      set wake_at = now()
      where input ->> 'order' = '${order}'
        and (status = 'parked' or input ->> 'what' = 'delayed');
      update hf_orders.outbox
      set due_at = now()
      where payload::json ->> 'order' = '${order}'
        and due_at > now()`,
    )
  }

  async #operate(release: Release, folder: string, command: string): Promise<void> {
    await this.#projects[release].run(
      `cd ${folder} && DATABASE_URL='${this.#url}' ../node_modules/.bin/holdfast ${command}`,
    )
  }

  #address(release: Release, name: keyof typeof PORTS): URL {
    const first = this.#port + (release === 'previous' ? 0 : PORTS_PER_INSTANCE)
    return new URL(`http://127.0.0.1:${first + PORTS[name]}`)
  }
}

async function post(url: URL, order: string): Promise<string> {
  const response = await fetch(url, {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      'idempotency-key': `the-key-of-the-order-${order}`,
    },
    body: JSON.stringify({ order }),
  })
  const body = await response.text()
  assert.ok(response.ok, body)
  return body
}
