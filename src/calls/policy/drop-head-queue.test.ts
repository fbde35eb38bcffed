/**
 * Tests that a full queue serves the requests that can still meet their deadline. The eviction rule
 * is checked with random histories, and in a model of a service that has two slots and occasionally
 * stalls.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { QueueDelayEstimator } from './queue-delay.ts'
import { QueueSimulator } from '../../../test/support/queue-simulator.ts'
import { type Waiter, DropHeadQueue } from './drop-head-queue.ts'

interface NamedWaiter extends Waiter {
  readonly name: number
}

const waiter = fc.record({ untilMs: fc.nat(1_000), importance: fc.nat(3) })
const history = fc.array(
  fc.oneof(
    fc.record({ do: fc.constant('join' as const), guest: waiter }),
    fc.record({ do: fc.constant('leave' as const), which: fc.nat(20) }),
    fc.record({ do: fc.constant('ask' as const), guest: waiter, nowMs: fc.nat(1_000) }),
  ),
  { maxLength: 60 },
)

test('only the head is evicted, for an equally or more important request with much more time', async () => {
  await fc.assert(
    fc.property(history, (moves) => {
      const dropHead = new DropHeadQueue<NamedWaiter>()
      const waiting: NamedWaiter[] = []
      for (const [name, move] of moves.entries()) {
        if (move.do === 'join') {
          const named = { ...move.guest, name }
          waiting.push(named)
          dropHead.join(named)
        } else if (move.do === 'leave') {
          const [named] = waiting.splice(move.which, 1)
          if (named !== undefined) dropHead.leave(named)
        } else {
          const found = dropHead.findEvictable(move.guest, move.nowMs)
          const [first] = waiting
          const shouldEvict =
            first !== undefined &&
            first.importance <= move.guest.importance &&
            first.untilMs - move.nowMs < 0.7 * (move.guest.untilMs - move.nowMs)
          assert.equal(found, shouldEvict ? first : undefined)
        }
        assert.equal(dropHead.length, waiting.length)
      }
    }),
    { seed: 5 },
  )
})

const DEADLINE_MS = 200
const WORK_MS = 10
const SLOTS = 2
const PER_MS = SLOTS / WORK_MS
const RUN_MS = 60_000

interface QueuedRequest extends Waiter {
  readonly sinceMs: number
  /**
   * The real deadline. The service does not know it, because it cannot see how long a request
   * waited unread.
   */
  readonly realDeadlineMs: number
}

interface Service {
  /** The mean duration of a stall. Stalls occur about three times per second. */
  readonly stallMs: number
  readonly rule: 'reject' | 'evict'
  /**
   * Whether the service assumes that requests that arrived during a stall waited for half of it.
   */
  readonly accountsForStalls: boolean
}

/** Returns the goodput as a fraction of the service's capacity. */
function goodputRatio(times: number, { stallMs, rule, accountsForStalls }: Service): number {
  const queueing = new QueueSimulator(7)
  const dropHead = new DropHeadQueue<QueuedRequest>()
  const queue = new Set<QueuedRequest>()
  const estimator = new QueueDelayEstimator()
  let [stalledUntilMs, stalledMs, lagMs, working, good] = [0, 0, 0, 0, 0]

  const afterStall = (run: () => void): void => {
    const remainingMs = stalledUntilMs - queueing.nowMs
    if (remainingMs <= 0) run()
    else queueing.after(remainingMs, () => afterStall(run))
  }
  const stall = (): void => {
    queueing.after(queueing.exponentialMs(300), () => {
      const ms = queueing.exponentialMs(stallMs)
      stalledMs += ms
      lagMs = ms
      stalledUntilMs = queueing.nowMs + ms
      queueing.after(ms, stall)
    })
  }
  const next = (): void => {
    for (const first of queue) {
      if (working === SLOTS) return
      queue.delete(first)
      dropHead.leave(first)
      const { nowMs } = queueing
      if (first.untilMs - nowMs < WORK_MS) continue
      estimator.record({ waitedMs: nowMs - first.sinceMs, nowMs })
      working += 1
      queueing.after(WORK_MS, () =>
        afterStall(() => {
          working -= 1
          if (queueing.nowMs <= first.realDeadlineMs) good += 1
          next()
        }),
      )
    }
  }
  const arrive = (sinceMs: number): void => {
    const { nowMs } = queueing
    const unseenMs = accountsForStalls && nowMs < stalledUntilMs + 10 ? lagMs / 2 : 0
    const untilMs = nowMs + DEADLINE_MS - unseenMs
    const request = {
      sinceMs: nowMs,
      untilMs,
      realDeadlineMs: sinceMs + DEADLINE_MS,
      importance: 0,
    }
    const neededMs = 1.5 * estimator.expectedMs(working + queue.size, nowMs) + WORK_MS
    if (request.untilMs - nowMs < neededMs) {
      const first = rule === 'reject' ? undefined : dropHead.findEvictable(request, nowMs)
      if (first === undefined) return
      queue.delete(first)
      dropHead.leave(first)
    }
    queue.add(request)
    dropHead.join(request)
    next()
  }
  if (stallMs > 0) stall()
  queueing.arrivals(
    () => times * PER_MS,
    () => {
      const sinceMs = queueing.nowMs
      afterStall(() => arrive(sinceMs))
    },
  )
  queueing.runUntil(RUN_MS)
  return good / (PER_MS * (RUN_MS - stalledMs))
}

test('accounting for stalls improves goodput, and evicting the oldest request improves it further', () => {
  for (const times of [2, 5, 10]) {
    const [rejecting, stallAware, evicting] = [
      goodputRatio(times, { stallMs: 100, rule: 'reject', accountsForStalls: false }),
      goodputRatio(times, { stallMs: 100, rule: 'reject', accountsForStalls: true }),
      goodputRatio(times, { stallMs: 100, rule: 'evict', accountsForStalls: true }),
    ]

    assert.ok(rejecting <= 0.965, `${times}x: ${rejecting} when rejecting`)
    assert.ok(stallAware >= rejecting + 0.02, `${times}x: ${stallAware} when accounting for stalls`)
    assert.ok(
      evicting >= stallAware + 0.003,
      `${times}x: ${evicting} when evicting, ${stallAware} when rejecting`,
    )
    assert.ok(evicting >= 0.98, `${times}x: ${evicting}`)
  }
})

test('without stalls, both rules use all capacity under overload and nearly all at full load', () => {
  for (const rule of ['reject', 'evict'] as const) {
    assert.ok(goodputRatio(2, { stallMs: 0, rule, accountsForStalls: true }) >= 0.99, rule)
    assert.ok(goodputRatio(1, { stallMs: 0, rule, accountsForStalls: true }) >= 0.95, rule)
  }
})
