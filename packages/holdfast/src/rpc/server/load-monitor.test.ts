/**
 * Goal: what an instance knows of its load is true. Method: requests that come, wait and go as the test
 * says, in a world that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { type Newcomer, Pressure } from './load-monitor.ts'

/** A request that has a minute. */
const balance = (): Newcomer => ({ operation: 'balance', untilMs: 60_000, importance: 0 })

test('Q1, Q2: what cannot end in time is refused, but for the first of its operation', async () => {
  const world = new ManualWorld()
  const pressure = new Pressure(world)
  for (let index = 0; index < 30; index += 1) {
    const stay = pressure.enter(balance(), () => {})
    // oxlint-disable-next-line no-await-in-loop -- one after the other: each has the process to itself
    await world.advance(50)
    pressure.leave(stay)
  }

  const idle = pressure.neededMs('balance', world.clock.monotonicMs())
  const stays = Array.from({ length: 20 }, () => pressure.enter(balance(), () => {}))
  const busy = pressure.neededMs('balance', world.clock.monotonicMs())
  await world.advance(5_000)
  for (const stay of stays) pressure.leave(stay)
  const running = pressure.enter(balance(), () => {})
  const after = pressure.neededMs('balance', world.clock.monotonicMs())
  pressure.leave(running)
  await world.advance(100)

  assert.equal(idle, 0)
  assert.ok(busy >= 50 && busy <= 53, `${busy} ms`)
  assert.equal(after, busy, 'what ran beside others teaches nothing')
  assert.equal(world.timersPending, 0)
})

test('whoever comes is measured against the queue that he would join, and against none where nobody queued', async () => {
  const world = new ManualWorld()
  const pressure = new Pressure(world)
  const stays = Array.from({ length: 20 }, () => pressure.enter(balance(), () => {}))
  const slowBodies = Array.from({ length: 50 }, () => pressure.enter(balance(), () => {}))
  for (const stay of stays) pressure.waits(stay)

  const unknown = pressure.neededMs('balance', 0)
  for (const stay of stays.slice(1)) {
    // oxlint-disable-next-line no-await-in-loop -- one is called after the other.
    await world.advance(10)
    pressure.waited(stay, 'database', 10 * (stay.place - 1))
    pressure.begins(stay)
  }
  const nowMs = world.clock.monotonicMs()
  const behindTwenty = pressure.neededMs('balance', nowMs)
  for (const stay of stays.slice(10)) pressure.leave(stay)
  const behindTen = pressure.neededMs('balance', nowMs)

  for (const stay of slowBodies) pressure.leave(stay)

  assert.equal(unknown, 0)
  assert.ok(behindTwenty >= 200 && behindTwenty <= 230, `${behindTwenty} ms`)
  assert.ok(Math.abs(behindTen - behindTwenty / 2) < 1e-9, `${behindTen} ms`)
})

test('Q4: in a full line whoever waits longest makes room for who has more time, and for nobody else', async () => {
  const world = new ManualWorld()
  const pressure = new Pressure(world)
  const displaced: string[] = []
  const coming = (
    name: string,
    { leftMs, importance = 1 }: { leftMs: number; importance?: number },
  ) => {
    const untilMs = world.clock.monotonicMs() + leftMs
    const newcomer = { operation: 'balance', untilMs, importance }
    const lackingMs = pressure.lackingMs(newcomer, world.clock.monotonicMs())
    return {
      newcomer,
      lackingMs,
      enter: () => pressure.enter(newcomer, () => displaced.push(name)),
    }
  }
  const line = Array.from({ length: 20 }, (_, index) => coming(`${index}`, { leftMs: 200 }).enter())
  for (const stay of line) pressure.waits(stay)
  for (const stay of line.slice(0, 8)) {
    // oxlint-disable-next-line no-await-in-loop -- one is called after the other.
    await world.advance(10)
    pressure.waited(stay, 'queue', 10 * stay.place)
    pressure.begins(stay)
  }

  const asOld = coming('as old', { leftMs: 120 })
  const unimportant = coming('unimportant', { leftMs: 200, importance: 0 })
  const hasty = coming('hasty', { leftMs: 5 })
  const before = pressure.neededMs('balance', world.clock.monotonicMs())
  const fresh = coming('fresh', { leftMs: 180 })
  const taken = fresh.enter()
  pressure.waits(taken)
  const after = pressure.neededMs('balance', world.clock.monotonicMs())
  for (const stay of [...line, taken]) pressure.leave(stay)

  assert.ok(before > 180, `${before} ms`)
  assert.deepEqual(
    [asOld, unimportant, hasty].map(({ lackingMs }) => lackingMs),
    [before, before, before],
  )
  assert.equal(fresh.lackingMs, undefined)
  assert.deepEqual(displaced, ['8'])
  assert.equal(after, before, 'one went and one came')
  assert.equal(pressure.neededMs('balance', world.clock.monotonicMs()), 0)
})

test('of handlers that compute, whoever comes is measured against those who wait for a turn, with a reserve, before one had his', () => {
  let nowMs = 0
  const due: (() => void)[] = []
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const timers = { after: () => () => {}, nextTurn: (run: () => void) => void due.push(run) }
  const { random, network } = new ManualWorld()
  const pressure = new Pressure({ clock, timers, random, network })
  for (let call = 0; call < 60; call += 1) {
    void pressure.turns.take({})
    nowMs += 10
    for (const run of due.splice(0)) run()
  }

  pressure.enter(balance(), () => {})
  const alone = pressure.neededMs('balance', nowMs)
  for (let call = 0; call < 21; call += 1) void pressure.turns.take({})
  const behindTwenty = pressure.neededMs('balance', nowMs)

  assert.equal(alone, 0)
  assert.ok(behindTwenty >= 250 && behindTwenty <= 310, `${behindTwenty} ms`)
})

test('a stall of the event loop is seen while it lasts, and over when the work is done', async () => {
  const world = new ManualWorld()
  const pressure = new Pressure(world)
  const stay = pressure.enter(balance(), () => {})

  const calm = pressure.lagMs(world.clock.monotonicMs())
  const stalled = pressure.lagMs(world.clock.monotonicMs() + 210)
  const unseen = pressure.unseenMs(world.clock.monotonicMs() + 210)
  pressure.leave(stay)
  await world.advance(100)

  assert.deepEqual([calm, stalled], [0, 200])
  assert.equal(unseen, 100, 'who came meanwhile came at any moment of it')
  assert.equal(pressure.lagMs(world.clock.monotonicMs()), 0)
  assert.equal(world.timersPending, 0)
})

test('Q2: who is alone is never too late, and beside others only for what he has still to do', async () => {
  const world = new ManualWorld()
  const pressure = new Pressure(world)
  for (let index = 0; index < 30; index += 1) {
    const stay = pressure.enter(balance(), () => {})
    // oxlint-disable-next-line no-await-in-loop -- one after the other: each has the process to itself
    await world.advance(650)
    pressure.leave(stay)
  }
  const first = pressure.enter(balance(), () => {})
  await world.advance(640)
  first.askedMs = 640
  const nowMs = world.clock.monotonicMs()

  const alone = pressure.restMs(first, nowMs)
  const second = pressure.enter(balance(), () => {})
  const [done, fresh] = [first, second].map((stay) => pressure.restMs(stay, nowMs))
  for (const stay of [first, second]) pressure.leave(stay)

  assert.equal(alone, 0)
  assert.ok((done ?? NaN) <= 40, `${done} ms`)
  assert.ok((fresh ?? NaN) >= 650, `${fresh} ms`)
  await world.advance(100)
})
