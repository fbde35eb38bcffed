/**
 * Goal: a full line serves those who can still be answered. Method: the rule by itself, under any history;
 * and a service of two places that stands still now and then, in a model of it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { QueueTime } from './queue-delay.ts'
import { Queueing } from './queueing.test.ts'
import { type Guest, WaitingLine } from './drop-head-queue.ts'

interface Named extends Guest {
  readonly name: number
}

const guest = fc.record({ untilMs: fc.nat(1_000), importance: fc.nat(3) })
const history = fc.array(
  fc.oneof(
    fc.record({ do: fc.constant('join' as const), guest }),
    fc.record({ do: fc.constant('leave' as const), which: fc.nat(20) }),
    fc.record({ do: fc.constant('ask' as const), guest, nowMs: fc.nat(1_000) }),
  ),
  { maxLength: 60 },
)

test('L1 to L3: only the first makes room, for who matters as much and has much more time, and asking changes nothing', () => {
  fc.assert(
    fc.property(history, (moves) => {
      const line = new WaitingLine<Named>()
      const waiting: Named[] = []
      for (const [name, move] of moves.entries()) {
        if (move.do === 'join') {
          const named = { ...move.guest, name }
          waiting.push(named)
          line.join(named)
        } else if (move.do === 'leave') {
          const [named] = waiting.splice(move.which, 1)
          if (named !== undefined) line.leave(named)
        } else {
          const found = line.inTheWayOf(move.guest, move.nowMs)
          const [first] = waiting
          const mustGo =
            first !== undefined &&
            first.importance <= move.guest.importance &&
            first.untilMs - move.nowMs < 0.7 * (move.guest.untilMs - move.nowMs)
          assert.equal(found, mustGo ? first : undefined)
        }
        assert.equal(line.length, waiting.length)
      }
    }),
    { seed: 5 },
  )
})

const DEADLINE_MS = 200
const WORK_MS = 10
const PLACES = 2
const PER_MS = PLACES / WORK_MS
const RUN_MS = 60_000

interface Waiting extends Guest {
  readonly sinceMs: number
  /** The real one, which the service does not know: it cannot see how long a request waited unread. */
  readonly lateMs: number
}

interface Service {
  /** How long it stands still each time, three times a second. */
  readonly stallMs: number
  readonly rule: 'refuse' | 'make room'
  /** It counts half of the time it stood still as waited by who arrived meanwhile. */
  readonly isAware: boolean
}

/** The share of its capacity that a service answers in time. */
function answered(times: number, { stallMs, rule, isAware }: Service): number {
  const queueing = new Queueing(7)
  const line = new WaitingLine<Waiting>()
  const queue = new Set<Waiting>()
  const pace = new QueueTime()
  let [stillUntilMs, stillMs, lagMs, working, good] = [0, 0, 0, 0, 0]

  const whenMoving = (run: () => void): void => {
    const leftMs = stillUntilMs - queueing.nowMs
    if (leftMs <= 0) run()
    else queueing.after(leftMs, () => whenMoving(run))
  }
  const stall = (): void => {
    queueing.after(queueing.exponentialMs(300), () => {
      const ms = queueing.exponentialMs(stallMs)
      stillMs += ms
      lagMs = ms
      stillUntilMs = queueing.nowMs + ms
      queueing.after(ms, stall)
    })
  }
  const next = (): void => {
    for (const first of queue) {
      if (working === PLACES) return
      queue.delete(first)
      line.leave(first)
      const { nowMs } = queueing
      if (first.untilMs - nowMs < WORK_MS) continue
      pace.learn({ waitedMs: nowMs - first.sinceMs, nowMs })
      working += 1
      queueing.after(WORK_MS, () =>
        whenMoving(() => {
          working -= 1
          if (queueing.nowMs <= first.lateMs) good += 1
          next()
        }),
      )
    }
  }
  const arrive = (sinceMs: number): void => {
    const { nowMs } = queueing
    const unseenMs = isAware && nowMs < stillUntilMs + 10 ? lagMs / 2 : 0
    const untilMs = nowMs + DEADLINE_MS - unseenMs
    const newcomer = { sinceMs: nowMs, untilMs, lateMs: sinceMs + DEADLINE_MS, importance: 0 }
    const neededMs = 1.5 * pace.expectedMs(working + queue.size, nowMs) + WORK_MS
    if (newcomer.untilMs - nowMs < neededMs) {
      const first = rule === 'refuse' ? undefined : line.inTheWayOf(newcomer, nowMs)
      if (first === undefined) return
      queue.delete(first)
      line.leave(first)
    }
    queue.add(newcomer)
    line.join(newcomer)
    next()
  }
  if (stallMs > 0) stall()
  queueing.arrivals(
    () => times * PER_MS,
    () => {
      const sinceMs = queueing.nowMs
      whenMoving(() => arrive(sinceMs))
    },
  )
  queueing.runUntil(RUN_MS)
  return good / (PER_MS * (RUN_MS - stillMs))
}

test('where a service stands still, it answers more if it knows that, and still more if the oldest makes room', () => {
  for (const times of [2, 5, 10]) {
    const [refusing, aware, making] = [
      answered(times, { stallMs: 100, rule: 'refuse', isAware: false }),
      answered(times, { stallMs: 100, rule: 'refuse', isAware: true }),
      answered(times, { stallMs: 100, rule: 'make room', isAware: true }),
    ]

    assert.ok(refusing <= 0.965, `${times}x: ${refusing} by refusing`)
    assert.ok(aware >= refusing + 0.02, `${times}x: ${aware} if it knows that it stood still`)
    assert.ok(making >= aware + 0.003, `${times}x: ${making}, and ${aware} by refusing`)
    assert.ok(making >= 0.98, `${times}x: ${making}`)
  }
})

test('where nothing stands still both rules use the whole capacity, and at the capacity nearly', () => {
  for (const rule of ['refuse', 'make room'] as const) {
    assert.ok(answered(2, { stallMs: 0, rule, isAware: true }) >= 0.99, rule)
    assert.ok(answered(1, { stallMs: 0, rule, isAware: true }) >= 0.95, rule)
  }
})
