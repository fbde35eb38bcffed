/**
 * The conformance suite for lease stores. A lease has one holder at a time, and its fencing token
 * only increases.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lease, LeaseStore } from '../../src/core/db/leases/lease.ts'
import type { Clock } from '../../src/core/base/world/world.ts'
import { manualWorld } from '../support/event-world.ts'

/** The TTL of the stores under test. No lease expires by itself during a test. */
export const TTL_MS = 60_000

/** A store that is empty at the start of each test. */
export interface LeaseStoreSubject {
  /** `onRequest` must be called whenever the store sends a request. */
  createStore(holder: string, clock: Clock, onRequest: () => void): LeaseStore
  /** Expires all leases now. */
  expire(): Promise<void>
}

const names = (leases: readonly Lease[]): string[] => leases.map((each) => each.name).toSorted()

/** Registers the tests that every store must pass. */
export function testLeaseStore(subject: LeaseStoreSubject): void {
  const create = (holder: string): LeaseStore =>
    subject.createStore(holder, manualWorld().clock, () => {})
  testOwnership(subject, create)
  testTokens(subject, create)
  testClocks(subject, create)
}

function testOwnership(subject: LeaseStoreSubject, create: (holder: string) => LeaseStore): void {
  test('a lease has one holder at a time', async () => {
    const won = await create('a').acquire(['x', 'y'])
    const lost = await create('b').acquire(['y', 'z'])

    assert.deepEqual(names(won), ['x', 'y'])
    assert.deepEqual(names(lost), ['z'])
  })

  test('exactly one of ten concurrent holders acquires a free lease', async () => {
    const attempts = Array.from({ length: 10 }, (_, n) => create(`h${n}`).acquire(['x']))

    assert.equal((await Promise.all(attempts)).flat().length, 1)
  })

  test('an acquired lease reports whether its previous holder let it expire', async () => {
    const [first, second] = [create('a'), create('b')]
    const initial = await first.acquire(['x'])
    const renewed = await first.acquire(['x'])
    await subject.expire()
    const inherited = await second.acquire(['x'])
    await second.release(inherited)
    const afterRelease = await first.acquire(['x'])

    assert.deepEqual(
      [initial, renewed, inherited, afterRelease].map(([lease]) => lease?.isInherited),
      [false, false, true, false],
    )
  })

  test('releasing a lost lease does not affect its new holder', async () => {
    const [first, second] = [create('a'), create('b')]
    const lost = await first.acquire(['x'])
    await subject.expire()
    const [taken] = await second.acquire(['x'])

    await first.release(lost)
    const [renewed] = await second.acquire(['x'])

    assert.ok(taken)
    assert.equal(renewed?.token, taken.token)
  })
}

function testTokens(subject: LeaseStoreSubject, create: (holder: string) => LeaseStore): void {
  test('lease-tokens-never-decrease: any holder can acquire an expired lease, and gets a higher token', async () => {
    const [first, second] = [create('a'), create('b')]
    const [before] = await first.acquire(['x'])
    await subject.expire()

    const [taken] = await second.acquire(['x'])
    await subject.expire()
    const [back] = await second.acquire(['x'])

    assert.ok(before && taken && back)
    assert.ok(before.token < taken.token)
    assert.ok(taken.token < back.token)
    assert.deepEqual(await first.acquire(['x']), [])
  })

  test('lease-rows-are-never-deleted: a released lease is available immediately, and its token keeps increasing', async () => {
    const [first, second] = [create('a'), create('b')]
    const leases = await first.acquire(['x'])

    await first.release(leases)
    const [next] = await second.acquire(['x'])

    assert.ok(leases[0] && next && next.token > leases[0].token)
  })

  test('a new token is above the given base, and a renewal keeps it', async () => {
    const [lease] = await create('a').acquire(['x'], 1n << 60n)
    const [renewed] = await create('a').acquire(['x'], 1n << 61n)

    assert.ok(lease && lease.token > 1n << 60n)
    assert.equal(renewed?.token, lease.token)
  })
}

function testClocks(subject: LeaseStoreSubject, create: (holder: string) => LeaseStore): void {
  const skewed = (holder: string, offsetMs: number): LeaseStore =>
    subject.createStore(
      holder,
      { monotonicMs: () => 0, wallMs: () => Date.now() + offsetMs },
      () => {},
    )

  test('database-clock-expires-leases: process clocks do not affect expiry', async () => {
    await skewed('behind', -3_600_000).acquire(['x'])

    assert.deepEqual(await create('b').acquire(['x']), [])
    assert.deepEqual(await skewed('ahead', 3_600_000).acquire(['x']), [])
  })

  test('holder-stops-before-expiry: a holder measures its deadline from before the request and stops before the lease expires', async () => {
    const world = manualWorld()
    const slow = subject.createStore('a', world.clock, () => world.advance(2_000))

    const [lease] = await slow.acquire(['x'])

    assert.ok(world.clock.monotonicMs() > 0)
    assert.equal(lease?.deadline.atMs, 0.9 * TTL_MS)
  })
}
