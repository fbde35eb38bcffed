/**
 * Goal: under overload a service and its callers lose a pause for as long as it lasts, and not for longer.
 * Method: the service and the edge of the bench `overload`, in two processes in virtual time, each of which
 * stands still three times a second. Each call costs both of them what it costs the real ones.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '#errors'
import type { Network, WireResponse, World } from '#world'
import { EventLoop, type Pauses, VirtualTime } from '../test/support/event-loop.ts'
import { seeded } from '../test/support/queueing.ts'
import { slowCall, slowService } from './overload/holdfast.ts'
import { DEADLINE_MS } from './overload/goodput.ts'
import { WORK_MS } from './overload/load.ts'

/** What a call takes of its caller, an answer of it, and a request of the callee; and the way between them. */
const CALL_MS = 0.04
const ANSWER_MS = 0.03
const REQUEST_MS = 0.05
const WAY_MS = 0.05

const WARM_MS = 600
const SETTLED_MS = 1_100
const END_MS = 3_100

/** What became of the calls. */
interface Found {
  /** Answered in time, as a share of what the places could do between the pauses. */
  readonly share: number
  /** Calls that ended with each code. */
  readonly failed: ReadonlyMap<string, number>
}

interface Load {
  readonly capacity: number
  readonly times: number
  readonly pauseMs: number
  readonly seed: number
}

async function overloaded({ capacity, times, pauseMs, seed }: Load): Promise<Found> {
  const time = new VirtualTime()
  const draw = seeded(seed)
  const pauses = (n: number): Pauses => ({ perSecond: 3, ms: pauseMs, draw: seeded(seed + n) })
  const [caller, callee] = [time.process(pauses(100)), time.process(pauses(200))]
  const worldOf = ({ timers }: EventLoop, network: Network): World => {
    const random = { float: draw, bytes: (length: number) => bytes(length, draw) }
    return { clock: time.clock, timers, random, network }
  }
  const handle = slowService(worldOf(callee, nowhere), capacity, callee.timers)
  const failed = new Map<string, number>()
  const call = slowCall(worldOf(caller, between(caller, callee, handle)), 'http://slow', (fact) => {
    if (fact.fact !== 'called' || fact.code === undefined) return
    failed.set(fact.code, (failed.get(fact.code) ?? 0) + 1)
  })
  let good = 0
  const arrive = async (dueMs: number): Promise<void> => {
    await call()
    if (dueMs >= SETTLED_MS && time.nowMs - dueMs <= DEADLINE_MS) good += 1
  }
  let dueMs = WARM_MS
  const offer = (): void => {
    for (; dueMs <= time.nowMs; dueMs -= (Math.log(1 - draw()) * 1_000) / (times * capacity)) {
      const atMs = dueMs
      caller.arrives(0, CALL_MS, () => void arrive(atMs).catch(() => undefined))
    }
    if (time.nowMs < END_MS) caller.timers.after(1, offer)
  }
  const warm = async (): Promise<void> => {
    // oxlint-disable-next-line no-await-in-loop -- one after the other: no overload yet.
    while (time.nowMs < WARM_MS - 2 * WORK_MS) await call().catch(() => undefined)
  }
  caller.timers.after(0, () => void warm())
  caller.timers.after(WARM_MS, offer)
  await time.pass(SETTLED_MS)
  const before = callee.pausedMs
  await time.pass(END_MS)
  const workingMs = END_MS - SETTLED_MS - (callee.pausedMs - before)
  await time.pass(END_MS + 2 * DEADLINE_MS)
  const possible = (capacity * workingMs) / 1_000
  return { share: good / possible, failed }
}

const nowhere: Network = {
  send: () => Promise.reject(new Error('the service calls nobody')),
  listen: () => Promise.reject(new Error('nobody listens')),
}

/** One request and one answer, each of which waits unread while its process stands still. */
function between(
  caller: EventLoop,
  callee: EventLoop,
  handle: ReturnType<typeof slowService>,
): Network {
  return {
    ...nowhere,
    send: (_origin, { method, path, headers, body, signal }) => {
      const readBody = (): Uint8Array => body ?? new Uint8Array()
      return new Promise<WireResponse>((resolve, reject) => {
        const left = new AbortController()
        const leave = (): void => {
          callee.arrives(WAY_MS, 0, () => left.abort())
          reject(new HoldfastError('HF_CALL_LOST', { detail: 'given up', cause: signal.reason }))
        }
        signal.addEventListener('abort', leave, { once: true })
        const answered = (answer: WireResponse): void =>
          caller.arrives(WAY_MS, ANSWER_MS, () => {
            signal.removeEventListener('abort', leave)
            resolve(answer)
          })
        callee.arrives(WAY_MS, REQUEST_MS, () => {
          void handle({ method, path, headers, readBody, signal: left.signal }).then(answered)
        })
      })
    },
  }
}

function bytes(length: number, draw: () => number): Uint8Array {
  return Uint8Array.from({ length }, () => Math.floor(draw() * 256))
}

test('with a pause of 50 ms three times a second on both sides, nearly all that is possible is served', async () => {
  const twice = await overloaded({ capacity: 200, times: 2, pauseMs: 50, seed: 1 })
  const more = await overloaded({ capacity: 800, times: 5, pauseMs: 50, seed: 2 })

  assert.ok(twice.share > 0.95, `${twice.share} at twice 200/s`)
  assert.ok(more.share > 0.95, `${more.share} at five times 800/s`)
})

test('a pause in which all that was under way was late opens no circuit', async () => {
  // Of eight seeds, the one in which the circuit opened while it did not count what was shed.
  const { share, failed } = await overloaded({ capacity: 200, times: 10, pauseMs: 100, seed: 7 })

  assert.equal(failed.get('HF_CIRCUIT_OPEN'), undefined)
  assert.ok(share > 0.8, `${share} at ten times 200/s`)
})
