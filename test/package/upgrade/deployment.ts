/** Starts and stops the instances of the upgrade test, and moves their work from one stage to the next. */
import assert from 'node:assert/strict'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import type { Program, Project } from '../project.ts'
import { assertBacklog, type Stage } from './backlog-checks.ts'
import {
  assertFinished,
  assertInFlight,
  assertSchedulesRun,
  assertSlotsRanOnce,
  readColumn,
} from './checks.ts'
import type { Release } from './releases.ts'
import type { Vendor } from './vendor.ts'

/** The offsets of an instance's ports. */
const PORTS = { app: 0, ledger: 1, orders: 2, ordersInternal: 3 }
export const PORTS_PER_INSTANCE = 4

/** At most one instance of each release, on one database. */
export class Deployment implements AsyncDisposable {
  readonly #projects: Record<Release, Project>
  readonly #url: string
  readonly #vendor: Vendor
  readonly #port: number
  readonly #instances: { release: Release; program: Program }[] = []
  /** The first responses to each order's requests. */
  readonly #responses = new Map<string, readonly string[]>()
  readonly #quotaScopes = new Map<string, string>()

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
      HOLDFAST_ALLOW_PLAINTEXT: 'true',
    })
    this.#instances.push({ release, program })
    await program.waitFor(/release is ready/)
  }

  async stop(release: Release, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { program } =
      this.#instances.findLast((each) => each.release === release) ?? assert.fail()
    assert.equal(await program.terminate(signal), signal === 'SIGTERM' ? 0 : null)
  }

  /** Places an order with its backlog, and waits until both have got as far as the outage and the limits allow. */
  async leaveInFlight(order: string, release: Release): Promise<void> {
    this.#responses.set(order, await this.#place(order, release))
    await this.#actOnBacklog(order, release, 'fill')
    await this.#waitForBacklog(order, 'filled')
    this.#quotaScopes.set(order, await this.#findNewQuotaScope())
    await this.#actOnBacklog(order, release, 'queue')
    await this.#waitForBacklog(order, 'queued')
    await eventually(() => assertInFlight(this.#url, this.#vendor, order))
  }

  /** Lets each release send an event to one run that waits for the quota, and cancel another. */
  async signal(orders: readonly string[]): Promise<void> {
    for (const order of orders)
      for (const release of ['previous', 'current'] as const)
        await this.#actOnBacklog(order, release, 'signal')
    for (const order of orders) await this.#waitForBacklog(order, 'signaled')
  }

  /** Repeats the orders' requests, ends their outages, and repairs their failures with the commands of `release`. */
  async finish(orders: readonly string[], release: Release): Promise<void> {
    for (const order of orders) {
      assert.deepEqual(await this.#place(order, release), this.#responses.get(order))
      this.#vendor.recover(order)
      this.#vendor.recover(backlogOf(order))
      await post(new URL(`/approve/${order}`, this.#address(release, 'app')), order)
      const overrides = await this.#actOnBacklog(order, release, 'resume')
      assert.deepEqual(JSON.parse(overrides), { isPaused: true, concurrency: 2 })
      await this.#refillQuota(order)
      await this.#skipDelays(order)
    }
    await this.#operate(release, 'worker', 'jobs retry task --all --status failed --yes')
    await this.#operate(release, 'services', 'dead-letters redrive --code HF_HANDLER_FAILED --yes')
    for (const order of orders) {
      await eventually(() => assertFinished(this.#url, this.#vendor, order))
      await this.#waitForBacklog(order, 'drained')
    }
  }

  /** Ends the last run of each backlog. It has passed its step with the quota, which is now used up again. */
  async closeBacklogs(release: Release): Promise<void> {
    for (const order of this.#responses.keys()) await this.#actOnBacklog(order, release, 'close')
    for (const order of this.#responses.keys()) await this.#waitForBacklog(order, 'closed')
  }

  async waitForSchedules(order: string, release: Release): Promise<void> {
    await eventually(() => assertSchedulesRun(this.#url, order, release))
  }

  /** Checks all orders again, because a later instance could have repeated finished work. */
  async assertEverythingRanOnce(): Promise<void> {
    for (const order of this.#responses.keys()) {
      await assertFinished(this.#url, this.#vendor, order)
      await assertBacklog(this.#url, this.#vendor, backlogOf(order), 'closed')
    }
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

  /** Calls one of the routes in `app/backlog-routes.ts`. */
  async #actOnBacklog(order: string, release: Release, route: string): Promise<string> {
    return post(new URL(`/${route}/${backlogOf(order)}`, this.#address(release, 'app')), order)
  }

  async #waitForBacklog(order: string, stage: Stage): Promise<void> {
    await eventually(
      () => assertBacklog(this.#url, this.#vendor, backlogOf(order), stage),
      `the backlog of '${order}' is ${stage}`,
    )
  }

  /** Returns the scope in which the quota counts the newest backlog. It has a hash in place of the tenant. */
  async #findNewQuotaScope(): Promise<string> {
    const known = new Set(this.#quotaScopes.values())
    const scopes = await readColumn(
      this.#url,
      "select scope from hf.job_start where scope like 'quota model %'",
    )
    return scopes.find((each) => !known.has(each)) ?? assert.fail('The quota has counted nothing.')
  }

  /** Forgets the counted starts of the order's backlog, as a worker does with permits that it has not used. */
  async #refillQuota(order: string): Promise<void> {
    const scope = this.#quotaScopes.get(order) ?? assert.fail(order)
    await queryOnce(
      this.#url,
      `delete from hf.job_start where scope = '${scope}';
      select hf.job_wake_keys(array['${scope}'])`,
    )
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
      `cd ${folder} && RELEASE=${release} DATABASE_URL='${this.#url}' ../node_modules/.bin/holdfast ${command}`,
    )
  }

  #address(release: Release, name: keyof typeof PORTS): URL {
    const first = this.#port + (release === 'previous' ? 0 : PORTS_PER_INSTANCE)
    return new URL(`http://127.0.0.1:${first + PORTS[name]}`)
  }
}

function backlogOf(order: string): string {
  return `${order}-backlog`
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
