/**
 * Tests the load monitor's estimates. Each test controls when requests arrive, wait and finish,
 * using a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { type PendingRequest, LoadMonitor } from './load-monitor.ts'

/** Creates a request whose deadline is at one minute. */
const balance = (): PendingRequest => ({ operation: 'balance', untilMs: 60_000, importance: 0 })

test('only-lone-requests-are-sampled, first-request-is-always-admitted: the required time is learned from solo requests, and is 0 for the only request of an operation', async () => {
  const world = new ManualWorld()
  const monitor = new LoadMonitor(world)
  for (let index = 0; index < 30; index += 1) {
    const request = monitor.enter(balance(), () => {})
    await world.advance(50)
    monitor.leave(request)
  }

  const idle = monitor.neededMs('balance', world.clock.monotonicMs())
  const requests = Array.from({ length: 20 }, () => monitor.enter(balance(), () => {}))
  const busy = monitor.neededMs('balance', world.clock.monotonicMs())
  await world.advance(5_000)
  for (const request of requests) monitor.leave(request)
  const running = monitor.enter(balance(), () => {})
  const after = monitor.neededMs('balance', world.clock.monotonicMs())
  monitor.leave(running)
  await world.advance(100)

  assert.equal(idle, 0)
  assert.ok(busy >= 50 && busy <= 53, `${busy} ms`)
  assert.equal(after, busy, 'concurrent requests do not affect the estimate')
  assert.equal(world.timersPending, 0)
})

test('the estimate for a new request depends on the queue that it would join, and is 0 until a request has queued', async () => {
  const world = new ManualWorld()
  const monitor = new LoadMonitor(world)
  const requests = Array.from({ length: 20 }, () => monitor.enter(balance(), () => {}))
  const slowBodies = Array.from({ length: 50 }, () => monitor.enter(balance(), () => {}))
  for (const request of requests) monitor.startWait(request)

  const unknown = monitor.neededMs('balance', 0)
  for (const request of requests.slice(1)) {
    await world.advance(10)
    monitor.endWait(request, 'database', 10 * (request.position - 1))
    monitor.startHandler(request)
  }
  const nowMs = world.clock.monotonicMs()
  const behindTwenty = monitor.neededMs('balance', nowMs)
  for (const request of requests.slice(10)) monitor.leave(request)
  const behindTen = monitor.neededMs('balance', nowMs)

  for (const request of slowBodies) monitor.leave(request)

  assert.equal(unknown, 0)
  assert.ok(behindTwenty >= 200 && behindTwenty <= 230, `${behindTwenty} ms`)
  assert.ok(Math.abs(behindTen - behindTwenty / 2) < 1e-9, `${behindTen} ms`)
})

test('evicted-requests-leave-immediately: when the queue is full, the oldest request is evicted only for one that has more time', async () => {
  const world = new ManualWorld()
  const monitor = new LoadMonitor(world)
  const evicted: string[] = []
  const createArrival = (
    name: string,
    { remainingMs, importance = 1 }: { remainingMs: number; importance?: number },
  ) => {
    const untilMs = world.clock.monotonicMs() + remainingMs
    const pending = { operation: 'balance', untilMs, importance }
    const unmetNeedMs = monitor.unmetNeedMs(pending, world.clock.monotonicMs())
    return {
      newcomer: pending,
      unmetNeedMs,
      enter: () => monitor.enter(pending, () => evicted.push(name)),
    }
  }
  const queue = Array.from({ length: 20 }, (_, index) =>
    createArrival(`${index}`, { remainingMs: 200 }).enter(),
  )
  for (const request of queue) monitor.startWait(request)
  for (const request of queue.slice(0, 8)) {
    await world.advance(10)
    monitor.endWait(request, 'queue', 10 * request.position)
    monitor.startHandler(request)
  }

  const sameDeadline = createArrival('same deadline', { remainingMs: 120 })
  const unimportant = createArrival('unimportant', { remainingMs: 200, importance: 0 })
  const urgent = createArrival('hasty', { remainingMs: 5 })
  const before = monitor.neededMs('balance', world.clock.monotonicMs())
  const fresh = createArrival('fresh', { remainingMs: 180 })
  const admitted = fresh.enter()
  monitor.startWait(admitted)
  const after = monitor.neededMs('balance', world.clock.monotonicMs())
  for (const request of [...queue, admitted]) monitor.leave(request)

  assert.ok(before > 180, `${before} ms`)
  assert.deepEqual(
    [sameDeadline, unimportant, urgent].map(({ unmetNeedMs }) => unmetNeedMs),
    [before, before, before],
  )
  assert.equal(fresh.unmetNeedMs, undefined)
  assert.deepEqual(evicted, ['8'])
  assert.equal(after, before, 'one request was evicted and one was added')
  assert.equal(monitor.neededMs('balance', world.clock.monotonicMs()), 0)
})

test('the estimate includes the scheduler backlog with a safety factor, even before a request has been dequeued', () => {
  let nowMs = 0
  const due: (() => void)[] = []
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const timers = { after: () => () => {}, nextIteration: (run: () => void) => void due.push(run) }
  const { random, network } = new ManualWorld()
  const monitor = new LoadMonitor({ clock, timers, random, network })
  for (let call = 0; call < 60; call += 1) {
    void monitor.scheduler.acquire({})
    nowMs += 10
    for (const run of due.splice(0)) run()
  }

  monitor.enter(balance(), () => {})
  const alone = monitor.neededMs('balance', nowMs)
  for (let call = 0; call < 21; call += 1) void monitor.scheduler.acquire({})
  const behindTwenty = monitor.neededMs('balance', nowMs)

  assert.equal(alone, 0)
  assert.ok(behindTwenty >= 250 && behindTwenty <= 310, `${behindTwenty} ms`)
})

test('an event loop stall is detected while it lasts, and the lag resets when the work is done', async () => {
  const world = new ManualWorld()
  const monitor = new LoadMonitor(world)
  const request = monitor.enter(balance(), () => {})

  const initial = monitor.lagMs(world.clock.monotonicMs())
  const stalled = monitor.lagMs(world.clock.monotonicMs() + 210)
  const unread = monitor.preReadDelayMs(world.clock.monotonicMs() + 210)
  monitor.leave(request)
  await world.advance(100)

  assert.deepEqual([initial, stalled], [0, 200])
  assert.equal(unread, 100, 'on average, a request arrived halfway through the stall')
  assert.equal(monitor.lagMs(world.clock.monotonicMs()), 0)
  assert.equal(world.timersPending, 0)
})

test('first-request-is-always-admitted: a request that runs alone is never too late, and otherwise only its remaining work counts', async () => {
  const world = new ManualWorld()
  const monitor = new LoadMonitor(world)
  for (let index = 0; index < 30; index += 1) {
    const request = monitor.enter(balance(), () => {})
    await world.advance(650)
    monitor.leave(request)
  }
  const first = monitor.enter(balance(), () => {})
  await world.advance(640)
  first.prepareMs = 640
  const nowMs = world.clock.monotonicMs()

  const alone = monitor.remainingWorkMs(first, nowMs)
  const second = monitor.enter(balance(), () => {})
  const [done, fresh] = [first, second].map((request) => monitor.remainingWorkMs(request, nowMs))
  for (const request of [first, second]) monitor.leave(request)

  assert.equal(alone, 0)
  assert.ok((done ?? NaN) <= 40, `${done} ms`)
  assert.ok((fresh ?? NaN) >= 650, `${fresh} ms`)
  await world.advance(100)
})
