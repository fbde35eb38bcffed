/** What one order must have left in the vendor's ledger and in the tables, during the outage and after it. */
import assert from 'node:assert/strict'
import { queryOnce } from '../../support/postgres-cluster.ts'
import type { Release } from './releases.ts'
import type { Vendor } from './vendor.ts'

/** The status of each job and run during the outage, and after it. The row of any ended run is `completed`. */
const STATUSES = {
  completed: ['completed', 'completed'],
  failed: ['failed', 'completed'],
  retrying: ['scheduled', 'completed'],
  delayed: ['scheduled', 'completed'],
  canceled: ['canceled', 'canceled'],
  running: ['running', 'completed'],
  ready: ['ready', 'completed'],
  blocked: ['blocked', 'completed'],
  parked: ['parked', 'failed'],
  'finished item': ['completed', 'completed'],
  'running item': ['running', 'completed'],
  invoice: ['running', 'completed'],
  'workflow:sleeping': ['scheduled', 'completed'],
  'workflow:waiting': ['scheduled', 'completed'],
  'workflow:stepping': ['running', 'completed'],
  'workflow:parent': ['scheduled', 'completed'],
  'workflow:child': ['scheduled', 'completed'],
  'workflow:declined': ['completed', 'completed'],
  'workflow:billing': ['scheduled', 'completed'],
  'workflow:batch': ['scheduled', 'completed'],
  'workflow:flight': ['completed', 'completed'],
  'workflow:compensating': ['scheduled', 'completed'],
  'workflow:checkout': ['scheduled', 'completed'],
}

const EARLY_REQUESTS =
  list(`completed, retrying, running, parked, finished item, running item, invoice,
  sleeping, waiting, stepping, undo quote, pay, parent, child, left, right, batch, declined, cycle 1, cycle 2,
  compensating, flight, seat, hotel, car, undo car, undo hotel, review`)
const LATE_REQUESTS = list('failed, delayed, ready, blocked, undo seat, cycle 3')

const EARLY_ROWS = list(
  'completed, checkpoint, finished item, flight: done, declined: compensated, placed, fee, charge',
)
const LATE_ROWS = list(`failed, retrying, delayed, running, ready, blocked, parked, running item,
  sleeping: 1970 6, waiting: late early, stepping: caught, parent: done, child: done, batch: 0 failed,
  flight: compensated, compensating: compensated, invoice: fee, undo charge,
  retrying event, blocked event, dead letter, delayed event`)

/** Asserts that each item of the order has got as far as the outage lets it. */
export async function assertInFlight(url: string, vendor: Vendor, order: string): Promise<void> {
  assertSame(new Set(vendor.ledger(order).map(({ what }) => what)), EARLY_REQUESTS)
  assertSame(await readEffects(url, order), EARLY_ROWS)
  assertSame(await readEvents(url, order), ['scheduled', 'blocked', 'parked', 'unsent'])
  await assertStatuses(url, order, 0)
}

/** Asserts that the order's work has ended, and that nothing was lost or repeated. */
export async function assertFinished(url: string, vendor: Vendor, order: string): Promise<void> {
  const effects = await readEffects(url, order)
  assertSame(effects, [...EARLY_ROWS, ...LATE_ROWS])
  assert.ok(effects.indexOf('retrying event') < effects.indexOf('blocked event'))
  assertSentOnce(vendor, order, [...EARLY_REQUESTS, ...LATE_REQUESTS])
  assertSame(await readEvents(url, order), [])
  await assertStatuses(url, order, 1)
}

/** Asserts that each of these requests, and no other, has taken effect once. */
export function assertSentOnce(vendor: Vendor, order: string, requests: readonly string[]): void {
  const ledger = vendor.ledger(order)
  // The vendor applies each key once, so a changed key is a repeated effect, and a shared key is a lost one.
  assertSame(new Map(ledger.map(({ key, what }) => [key, what])).values(), requests)
  // Only a request without a confirmation may be sent again.
  assertSame(
    ledger.filter((each) => each.isConfirmed).map(({ what }) => what),
    requests,
  )
}

/** Asserts that the release has run the declared schedules, and the one that the order has created. */
export async function assertSchedulesRun(
  url: string,
  order: string,
  release: Release,
): Promise<void> {
  const last = 'select distinct on (name) name, release from slot order by name, at desc'
  const names = await readColumn(
    url,
    `select name from (${last}) last where release = '${release}'`,
  )
  for (const name of ['worker', 'service', order]) assert.ok(names.includes(name), name)
}

/** Asserts that no slot has run twice, and that the schedules with `missed: 'all'` have skipped none. */
export async function assertSlotsRanOnce(url: string): Promise<void> {
  const wrong = `select name, at, gap::text
    from (select name, at, at - lag(at) over (partition by name order by at) as gap from slot) gaps
    where gap = '0' or (gap <> '5 seconds' and name in ('worker', 'service'))`
  assert.deepEqual(await queryOnce(url, wrong), [])
}

async function assertStatuses(url: string, order: string, phase: 0 | 1): Promise<void> {
  const selects = ['hf', 'hf_orders'].map(
    (schema) => `select coalesce(input ->> 'what', name) || ' ' || status
      from ${schema}.job
      where coalesce(run_id, input ->> 'order') = '${order}'`,
  )
  assertSame(
    await readColumn(url, selects.join(' union all ')),
    Object.entries(STATUSES).map(([name, statuses]) => `${name} ${statuses[phase]}`),
  )
}

export async function readEffects(url: string, order: string): Promise<readonly string[]> {
  return readColumn(url, `select what from effect where order_id = '${order}' order by position`)
}

async function readEvents(url: string, order: string): Promise<readonly string[]> {
  const ofOrder = `where payload::json ->> 'order' = '${order}'`
  return readColumn(
    url,
    `select status from hf_orders.waiting_event ${ofOrder}
    union all select 'unsent' from hf_orders.outbox ${ofOrder}`,
  )
}

export async function readColumn(url: string, text: string): Promise<readonly string[]> {
  return (await queryOnce<Record<string, string>>(url, text)).flatMap((row) => Object.values(row))
}

export function assertSame(actual: Iterable<string>, expected: readonly string[]): void {
  assert.deepEqual([...actual].toSorted(), expected.toSorted())
}

function list(text: string): readonly string[] {
  return text.split(/,\s+/)
}
