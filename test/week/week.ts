/**
 * An ordinary week: what happens to every system in production, and what must hold afterward.
 *
 * `ordinary-week.full.test.ts` runs it in virtual time, and its namesake in `test/chaos` on real processes.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Database } from '../../src/core/db/database.ts'
import { byLevel } from '../support/level.ts'
import { withTableLock } from '../support/table-lock.ts'
import { Programs, type StartWorker } from './programs.ts'
import { EVENT_STEPS, KINDS } from './system.ts'
import { BAD_ITEM, type Delivery, type Vendor } from './vendor.ts'

/** The amount of work. */
interface Size {
  /** The tenants whose items arrive behind the import. */
  readonly tenants: number
  readonly importItems: number
  /** The tenants whose items arrive while the vendor is down. */
  readonly outageTenants: number
}

export const SIZE: Size = byLevel({
  push: { tenants: 150, importItems: 500, outageTenants: 4 },
  full: { tenants: 1_000, importItems: 5_000, outageTenants: 12 },
})

/** A transaction can emit 1,000 events. */
const REQUEST_ITEMS_MAX = 250

/** More than the slots of one instance, so that both have work. */
const BATCH_TENANTS = 30

/** A subscription with a prepare phase runs this many on one instance, which may get all events. */
const EVENT_SLOTS = 16

/** The bad item keeps failing, and a slow call outlasts the 10 seconds of an event's attempt. */
const VENDOR_ERRORS = /the vendor has rejected|deadline passed before office\.due/

const POLL_MS = 250
const POLLS_MAX = 600

/** Two instances of the system, and the database that they share with the programs of `programs.ts`. */
export interface Deployment {
  readonly db: Database
  readonly vendor: Vendor
  /** `night` is the quiet time after each day's incident. */
  readonly durationsMs: Readonly<
    Record<'slowCall' | 'restart' | 'lock' | 'outage' | 'night', number>
  >
  /** The lines that any process has logged at the level `error`, as JSON. */
  readonly errors: readonly string[]
  readonly startWorker: StartWorker
  submit(tenant: string, items: string[]): Promise<void>
  /** Stops an instance gracefully, and starts its replacement. */
  deploy(instance: number): Promise<void>
  /** Keeps the database down until `during` has finished. */
  restartDatabase(during: () => Promise<unknown>): Promise<void>
}

/** An item that has not succeeded. */
export interface Unfinished {
  readonly item: string
  readonly error: string | null
  readonly hasGivenUp: boolean
}

const names = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, index) => `${prefix}-${index}`)

const itemsOf = (deliveries: Iterable<Delivery>, kind: string): string[] =>
  [...deliveries].filter((each) => each.kind === kind).map(({ item }) => item)

/** Waits until a condition holds for every kind of work. */
async function until(
  what: string,
  isDone: (kind: string) => boolean | Promise<boolean>,
): Promise<void> {
  for (const kind of Object.keys(KINDS))
    for (let polls = 0; !(await isDone(kind)); polls += 1) {
      assert.ok(polls < POLLS_MAX, `${kind}: gave up waiting until ${what}`)
      await sleep(POLL_MS)
    }
}

/** The script and its checks. */
export class Week {
  readonly #deployment: Deployment
  readonly #size: Size
  readonly #goodItems: string[] = []

  constructor(deployment: Deployment, size: Size = SIZE) {
    this.#deployment = deployment
    this.#size = size
  }

  /** Returns the state of the bad item in each kind of work. */
  async run(): Promise<readonly Unfinished[]> {
    const deployment = this.#deployment
    const { db, durationsMs } = deployment
    const programs = new Programs(db, deployment.startWorker)
    const days = [
      () => this.#importBesideTenants(),
      () => this.#withoutErrors(() => this.#deploy(0)),
      () => this.#disrupt('restart', (during) => deployment.restartDatabase(during)),
      () => this.#disrupt('lock', (during) => withTableLock(db, 'delivered', during)),
      () => this.#loseVendor(),
      () => this.#withoutErrors(() => this.#deploy(1)),
      async () => {
        await this.#submitForEachTenant('sunday', BATCH_TENANTS)
        await this.#withoutErrors(() => programs.deployCanary())
      },
    ]
    await deployment.submit('tenant-0', [BAD_ITEM])
    await this.#withoutErrors(() => programs.start())
    for (const [index, day] of days.entries()) {
      await programs.submit(`day-${index}`)
      await day()
      await programs.approve()
      await sleep(durationsMs.night)
      await this.#assertEachDeliveredOnce()
      await until('the other programs have handled every item', () => programs.isEachHandledOnce())
    }
    await programs.stop()
    const falseAlarms = deployment.errors.filter((line) =>
      /HF_WORK_ORPHANED|job parked|cannot continue/.test(line),
    )
    assert.deepEqual(falseAlarms, [])
    return this.#assertOnlyBadItemRemains()
  }

  /** Fails if a deploy logs an error that the vendor has not caused. */
  async #withoutErrors(deploy: () => Promise<void>): Promise<void> {
    const { errors } = this.#deployment
    const before = errors.length
    await deploy()
    assert.deepEqual(
      errors.slice(before).filter((line) => !VENDOR_ERRORS.test(line)),
      [],
    )
  }

  /** The import arrives first. Each tenant waits for a turn of it, and not for all of it. */
  async #importBesideTenants(): Promise<void> {
    const { vendor } = this.#deployment
    const { tenants, importItems } = this.#size
    vendor.state = 'slow'
    await this.#submit('importer', names('import', importItems))
    await this.#submitForEachTenant('monday', tenants)
    vendor.state = 'up'
    await this.#assertEachDeliveredOnce()
    for (const kind of Object.keys(KINDS)) {
      const last = [...new Set(itemsOf(vendor.accepted, kind))].findLastIndex((item) =>
        item.startsWith('monday'),
      )
      const ahead = last + 1 - tenants
      assert.ok(
        ahead < Math.min(250, importItems / 2),
        `${kind}: a tenant has waited for ${ahead} items of the import`,
      )
    }
  }

  async #deploy(instance: number): Promise<void> {
    const { vendor, durationsMs } = this.#deployment
    await this.#startSlowCalls(`deploy-${instance}`)
    await Promise.all([
      this.#deployment.deploy(instance),
      sleep(durationsMs.slowCall).then(() => (vendor.state = 'up')),
    ])
    // A prepare phase that has timed out can end with its process, and never returns.
    vendor.waiting.clear()
  }

  /** Lets functions succeed while they cannot commit. */
  async #disrupt(name: 'restart' | 'lock', disrupt: Deployment['restartDatabase']): Promise<void> {
    const { vendor, durationsMs } = this.#deployment
    await this.#startSlowCalls(name)
    await disrupt(async () => {
      vendor.state = 'up'
      await until('the calls have returned', () => vendor.waiting.size === 0)
      await sleep(durationsMs[name])
    })
  }

  async #loseVendor(): Promise<void> {
    const { vendor, durationsMs } = this.#deployment
    vendor.state = 'down'
    await this.#submitForEachTenant('outage', this.#size.outageTenants)
    await until('an item has failed', (kind) => itemsOf(vendor.rejected, kind).includes('outage-0'))
    await sleep(durationsMs.outage)
    vendor.state = 'up'
  }

  async #startSlowCalls(prefix: string): Promise<void> {
    const { vendor } = this.#deployment
    vendor.state = 'slow'
    await this.#submitForEachTenant(prefix, BATCH_TENANTS)
    await until(
      'all calls have started',
      (kind) =>
        itemsOf(vendor.waiting, kind).length >= (kind === 'event' ? EVENT_SLOTS : BATCH_TENANTS),
    )
  }

  async #submitForEachTenant(prefix: string, tenants: number): Promise<void> {
    for (const [index, item] of names(prefix, tenants).entries())
      await this.#submit(`tenant-${index}`, [item])
  }

  async #submit(tenant: string, items: string[]): Promise<void> {
    this.#goodItems.push(...items)
    for (let from = 0; from < items.length; from += REQUEST_ITEMS_MAX)
      await this.#deployment.submit(tenant, items.slice(from, from + REQUEST_ITEMS_MAX))
  }

  async #assertEachDeliveredOnce(): Promise<void> {
    const { db, vendor } = this.#deployment
    const total = this.#goodItems.length
    const readCommitted = async (): Promise<readonly Delivery[]> =>
      (await db.query<Delivery>('select kind, item from delivered order by position')).rows
    await until('every item is sent', (kind) => itemsOf(vendor.accepted, kind).length >= total)
    await until(
      'every item is committed',
      async (kind) =>
        itemsOf(await readCommitted(), kind === 'event' ? 'closed' : kind).length >= total,
    )
    const committed = await readCommitted()
    for (const kind of Object.keys(KINDS)) {
      // A prepare phase runs again if it has timed out, or if its transaction has failed.
      if (kind !== 'event')
        this.#assertOnce(`${kind}: not sent exactly once`, itemsOf(vendor.accepted, kind))
      this.#assertOnce(`${kind}: not committed exactly once`, itemsOf(committed, kind))
    }
    for (const [item, rows] of Map.groupBy(committed, (each) => each.item)) {
      const steps = rows
        .map(({ kind }) => kind)
        .filter((kind) => EVENT_STEPS.some((step) => step === kind))
      assert.deepEqual({ item, steps }, { item, steps: EVENT_STEPS })
    }
  }

  #assertOnce(problem: string, items: readonly string[]): void {
    const groups = Map.groupBy(items, (item) => item)
    const wrong = this.#goodItems.filter((item) => groups.get(item)?.length !== 1)
    assert.ok(wrong.length === 0, `${problem}: ${wrong.join(', ')}`)
  }

  async #assertOnlyBadItemRemains(): Promise<readonly Unfinished[]> {
    const all: Unfinished[] = []
    const read = async (query: string) => (await this.#deployment.db.query<Unfinished>(query)).rows
    const { event, ...others } = KINDS
    // The bad item has no events, so no event may need an operator.
    await until('no event waits', async () => (await read(event)).length === 0)
    for (const query of Object.values(others)) {
      const rows = await read(query)
      assert.deepEqual(
        rows.map(({ item }) => item),
        [BAD_ITEM],
      )
      assert.match(rows[0]?.error ?? '', /the vendor has rejected/)
      all.push(...rows)
    }
    return all
  }
}
