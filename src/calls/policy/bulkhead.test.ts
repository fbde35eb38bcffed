import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Bulkhead } from './bulkhead.ts'
import { QueueSimulator } from '../../../test/support/queue-simulator.ts'

interface Waiter {
  readonly untilMs: number
}

const step = fc.record({
  waitMs: fc.oneof(fc.constant(0), fc.constant(0), fc.nat({ max: 30 }), fc.constant(60)),
  action: fc.constantFrom('enter', 'enter', 'enter', 'enter', 'leave', 'abandon'),
  remainingMs: fc.integer({ min: 0, max: 600 }),
  which: fc.nat(),
})

test('any sequence of entering, leaving and abandoning keeps the count correct and wastes no slot', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const bulkhead = new Bulkhead<Waiter>({ inFlightMax: 3, queueMax: 4, waitMsMax: 50 })
      let nowMs = 0
      let running = 0
      let waiting: Waiter[] = []
      const alive = (): Waiter[] => waiting.filter((waiter) => waiter.untilMs > nowMs)
      for (const { waitMs, action, remainingMs, which } of steps) {
        nowMs += waitMs
        if (action === 'enter' && bulkhead.tryEnter()) {
          assert.equal(alive().length, 0)
          running += 1
        } else if (action === 'enter') {
          assert.equal(running, 3)
          const waiter = { untilMs: nowMs + Math.min(50, remainingMs / 10) }
          const grantedMs = bulkhead.tryQueue(waiter, { nowMs, remainingMs })
          assert.equal(grantedMs === undefined, remainingMs === 0 || alive().length === 4)
          if (grantedMs !== undefined) waiting = [...alive(), waiter]
        } else if (action === 'leave' && running > 0) {
          const next = bulkhead.leave(nowMs)
          assert.equal(next === undefined, alive().length === 0)
          if (next === undefined) running -= 1
          else assert.ok(alive().includes(next))
          waiting = waiting.filter((waiter) => waiter !== next)
        } else if (action === 'abandon') {
          const waiter = waiting[which % Math.max(1, waiting.length)]
          if (waiter !== undefined) bulkhead.abandon(waiter)
          waiting = waiting.filter((each) => each !== waiter)
        }
        assert.equal(bulkhead.inFlight(), running)
      }
    }),
  )
})

test('departed-waiters-get-no-slot: an expired waiter frees its queue position even if no slot was released', () => {
  const bulkhead = new Bulkhead<Waiter>({ inFlightMax: 1, queueMax: 1 })
  bulkhead.tryEnter()
  bulkhead.tryQueue({ untilMs: 10 }, { nowMs: 0, remainingMs: 100 })

  assert.equal(bulkhead.tryQueue({ untilMs: 9 }, { nowMs: 9, remainingMs: 100 }), undefined)
  assert.equal(bulkhead.tryQueue({ untilMs: 20 }, { nowMs: 10, remainingMs: 100 }), 10)
})

test('departed-waiters-get-no-slot: abandoned and expired waiters do not keep a live waiter out of the queue', () => {
  const bulkhead = new Bulkhead<Waiter>({ inFlightMax: 1, queueMax: 2 })
  bulkhead.tryEnter()
  const [aborted, expired, alive] = [{ untilMs: 1 }, { untilMs: 2 }, { untilMs: 3 }]
  bulkhead.tryQueue(aborted, { nowMs: 0, remainingMs: 1_000 })
  bulkhead.tryQueue(expired, { nowMs: 0, remainingMs: 100 })
  assert.equal(bulkhead.abandon(aborted), true)

  assert.equal(bulkhead.tryQueue(alive, { nowMs: 10, remainingMs: 1_000 }), 50)

  assert.equal(bulkhead.leave(11), alive)
  assert.equal(bulkhead.abandon(expired), false)
  assert.equal(bulkhead.leave(11), undefined)
  assert.equal(bulkhead.inFlight(), 0)
})

test('bulkhead-slots-are-bounded: releasing a slot twice throws', () => {
  const bulkhead = new Bulkhead<Waiter>()
  bulkhead.tryEnter()
  bulkhead.leave(0)

  assert.throws(() => bulkhead.leave(0), /no slot is in use/)
})

test('bulkhead-wait-is-bounded: a call waits for at most a tenth of its remaining time', () => {
  const bulkhead = new Bulkhead<Waiter>({ inFlightMax: 1 })
  bulkhead.tryEnter()

  assert.equal(bulkhead.tryQueue({ untilMs: 0 }, { nowMs: 0, remainingMs: 200 }), 20)
  assert.equal(bulkhead.tryQueue({ untilMs: 0 }, { nowMs: 0, remainingMs: 60_000 }), 50)
})

function servedFirst(nowMs: number): number {
  const bulkhead = new Bulkhead<{ readonly number: number }>({ inFlightMax: 1 })
  bulkhead.tryEnter()
  for (const number of [1, 2, 3])
    bulkhead.tryQueue({ number }, { nowMs: number, remainingMs: 1_000 })
  return bulkhead.leave(nowMs)?.number ?? 0
}

test('the queue switches to LIFO once its oldest waiter has waited more than 10 ms', () => {
  assert.equal(servedFirst(11), 1)
  assert.equal(servedFirst(12), 3)
})

interface Job {
  readonly sinceMs: number
}

/**
 * Returns the jobs per second that finish in time, with one server, 1 ms jobs and a 30 ms timeout.
 */
function goodput(load: number, lifoAfterMs: number): number {
  const queueing = new QueueSimulator(7)
  const bulkhead = new Bulkhead<Job>({
    inFlightMax: 1,
    queueMax: 1_000,
    waitMsMax: 1_000,
    lifoAfterMs,
  })
  let inTime = 0
  const serve = ({ sinceMs }: Job): void =>
    queueing.after(1, () => {
      if (queueing.nowMs - sinceMs <= 30) inTime += 1
      const next = bulkhead.leave(queueing.nowMs)
      if (next !== undefined) serve(next)
    })
  queueing.arrivals(
    () => load,
    () => {
      const job = { sinceMs: queueing.nowMs }
      if (bulkhead.tryEnter()) serve(job)
      else bulkhead.tryQueue(job, { nowMs: queueing.nowMs, remainingMs: 60_000 })
    },
  )
  queueing.runUntil(5_000)
  return inTime / 5
}

test('at five times capacity, adaptive LIFO keeps nearly all goodput and FIFO loses nearly all', () => {
  const adaptiveLifo = goodput(5, 10)
  const fifo = goodput(5, Number.POSITIVE_INFINITY)

  assert.ok(adaptiveLifo >= 990, `${adaptiveLifo} of 1,000 jobs per second finished in time`)
  assert.ok(fifo <= 50, `${fifo} of 1,000 jobs per second finished in time`)
})

test('the callee never receives more concurrent calls than the limit, even if callers time out first', () => {
  const queueing = new QueueSimulator(3)
  const bulkhead = new Bulkhead<object>({ inFlightMax: 2, queueMax: 2, waitMsMax: 5 })
  let running = 0
  let peak = 0
  let served = 0
  const serve = (): void => {
    running += 1
    peak = Math.max(peak, running)
    // The caller has timed out, but the request is still in flight.
    queueing.after(100, () => {
      running -= 1
      served += 1
      if (bulkhead.leave(queueing.nowMs) !== undefined) serve()
    })
  }
  queueing.arrivals(
    () => 0.2,
    () => {
      if (bulkhead.tryEnter()) serve()
      else bulkhead.tryQueue({}, { nowMs: queueing.nowMs, remainingMs: 10 })
    },
  )

  queueing.runUntil(10_000)

  assert.equal(peak, 2)
  assert.ok(served > 150, `${served} calls were served`)
})
