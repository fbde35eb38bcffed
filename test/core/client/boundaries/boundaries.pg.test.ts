/**
 * Generated orders of three tenants in two environments, which share a database and the application's pool. Each order
 * has a marker that names its owner. `TEST_SEEDS=7,12` runs only these seeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { RandomStream } from '../../../../packages/dev/src/sim/kernel/prng.ts'
import { eventually } from '../../../support/eventually.ts'
import { byLevel } from '../../../support/level.ts'
import { dumpDatabase } from '../../../support/pg-dump.ts'
import { openEnvironments } from '../environments-rig.ts'
import { deploy, FAULTS, KINDS, type Order, type Sighting } from './deployment.ts'

const QUERIES = { production: '', preview: '?schema=pr42' }
const TENANTS = ['acme', 'globex', 'initech']
const ORDERS_PER_TENANT = 10

const SEEDS =
  process.env['TEST_SEEDS']?.split(',').map(Number) ??
  Array.from({ length: byLevel({ push: 1, full: 8 }) }, (_, index) => index + 1)

const markersIn = (text: string): readonly string[] => text.match(/marker_[a-z]+_[a-z]+_\d+/g) ?? []

/** Holdfast's own log lines can be outside any attempt, so only their environment is known. */
function findLeaks(sightings: readonly Sighting[]): readonly Sighting[] {
  return sightings.filter(({ environment, tenant, place, text }) => {
    const owner = place === 'log' && tenant === undefined ? environment : `${environment}_${tenant}`
    return markersIn(text).some((marker) => !marker.startsWith(`marker_${owner}_`))
  })
}

async function runSeed(seed: number): Promise<void> {
  const random = new RandomStream(seed, 'boundaries')
  const pick = <T>(list: readonly T[]): T => list[Math.floor(random.float() * list.length)] as T
  const shuffle = <T>(list: readonly T[]): T[] =>
    list
      .map((item) => ({ item, rank: random.float() }))
      .toSorted((one, other) => one.rank - other.rank)
      .map(({ item }) => item)

  await using app = await openEnvironments()
  await app.rows('create table public.once (n int unique deferrable initially deferred)')
  const pool = app.pool()
  const sightings: Sighting[] = []
  const owners = []
  for (const [environment, query] of shuffle(Object.entries(QUERIES))) {
    const deployment = await deploy(app, { environment, query, pool }, sightings)
    owners.push(...TENANTS.map((tenant) => ({ ...deployment, environment, tenant })))
  }
  const orders = owners.flatMap((owner) =>
    Array.from({ length: ORDERS_PER_TENANT }, (_, n) => {
      const marker = `marker_${owner.environment}_${owner.tenant}_${n}`
      const order: Order = { kind: pick(KINDS), fault: pick(FAULTS), id: `order-${n}`, marker }
      return { owner, order, isAccepted: order.fault !== 'route' && order.fault !== 'commit' }
    }),
  )

  // Each order is sent twice. More requests at once would wait for the pool until they time out.
  for (const { owner, order, isAccepted } of shuffle([...orders, ...orders])) {
    const { status, headers } = await owner.place(owner.tenant, order)
    assert.equal(status, isAccepted ? 201 : 500)
    if (!isAccepted) assert.equal(headers.get('x-marker'), null)
  }
  // One tenant is erased while its work is running, and another one after that has ended.
  const [early, late] = shuffle(owners)
  assert.ok(early && late)
  const erase = ({ holdfast, tenant }: typeof early) =>
    drizzle(pool).transaction((tx) => holdfast.in(tx).eraseTenant(tenant))
  await erase(early)
  const hasEnded = ({ marker, fault }: Order): boolean =>
    sightings.some(
      ({ place, text }) =>
        markersIn(text).includes(marker) &&
        (fault === 'every-attempt' ? place === 'error' : text.startsWith('["last"')),
    )
  const due = orders.filter(
    ({ owner, order, isAccepted }) => isAccepted && owner !== early && order.kind !== 'delayed',
  )
  await eventually(() =>
    assert.deepEqual(
      due.filter(({ order }) => !hasEnded(order)).map(({ order }) => order),
      [],
    ),
  )
  await erase(late)
  await Promise.all(owners.map(({ worker }) => worker.drain()))

  assert.deepEqual(findLeaks(sightings), [])
  const places = sightings
    .filter(({ text }) => markersIn(text).length > 0)
    .map(({ place }) => place)
  assert.deepEqual(new Set(places), new Set(['work', 'response', 'log', 'error']))
  const kept = orders.filter(
    ({ owner, isAccepted }) => isAccepted && owner !== early && owner !== late,
  )
  assert.deepEqual(
    new Set(markersIn(await dumpDatabase(app.url))),
    new Set(kept.map(({ order }) => order.marker)),
  )
}

for (const seed of SEEDS)
  test(`no marker reaches another tenant or environment, or survives an erasure (seed ${seed})`, () =>
    runSeed(seed))
