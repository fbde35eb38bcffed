/**
 * Tests that an overloaded service recovers as soon as a process pause ends.
 *
 * The service and client of the `overload` benchmark run as two processes in virtual time. Each process pauses three
 * times per second, and each call costs about as much CPU time as a real one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { Network, World } from '../../src/core/base/world/world.ts'
import type { WireResponse } from '../../src/core/base/world/network.ts'
import { EventLoop, type Pauses, VirtualTime } from '../../test/support/event-loop.ts'
import { seededRandom } from '../../test/support/queue-simulator.ts'
import { createClient, createHandler } from './holdfast.ts'
import { DEADLINE_MS } from './goodput.ts'
import { WORK_MS } from './load.ts'

/** CPU time to send a request, to read a response and to read a request, followed by the network latency. */
const CALL_MS = 0.04
const RESPONSE_MS = 0.03
const REQUEST_MS = 0.05
const LATENCY_MS = 0.05

const WARM_MS = 600
const MEASURE_FROM_MS = 1_100
const END_MS = 3_100

interface Result {
  /** Timely responses, as a fraction of the capacity between the pauses. */
  readonly goodputRatio: number
  /** The number of failed calls by error code. */
  readonly failed: ReadonlyMap<string, number>
}

interface Load {
  readonly capacity: number
  readonly factor: number
  readonly pauseMs: number
  readonly seed: number
}

async function runOverload({ capacity, factor, pauseMs, seed }: Load): Promise<Result> {
  const time = new VirtualTime()
  const nextFloat = seededRandom(seed)
  const pauses = (n: number): Pauses => ({
    perSecond: 3,
    ms: pauseMs,
    random: seededRandom(seed + n),
  })
  const [caller, callee] = [time.process(pauses(100)), time.process(pauses(200))]
  const createWorld = ({ timers }: EventLoop, network: Network): World => {
    const random = { float: nextFloat, bytes: (length: number) => bytes(length, nextFloat) }
    return { clock: time.clock, timers, random, network }
  }
  const handle = createHandler(createWorld(callee, noNetwork), capacity, callee.timers)
  const failed = new Map<string, number>()
  const call = createClient(
    createWorld(caller, connect(caller, callee, handle)),
    'http://slow',
    (event) => {
      if (event.type !== 'call.completed' || event.code === undefined) return
      failed.set(event.code, (failed.get(event.code) ?? 0) + 1)
    },
  )
  let timely = 0
  const arrive = async (dueMs: number): Promise<void> => {
    await call()
    if (dueMs >= MEASURE_FROM_MS && time.nowMs - dueMs <= DEADLINE_MS) timely += 1
  }
  let dueMs = WARM_MS
  const offer = (): void => {
    for (
      ;
      dueMs <= time.nowMs;
      dueMs -= (Math.log(1 - nextFloat()) * 1_000) / (factor * capacity)
    ) {
      const atMs = dueMs
      caller.scheduleArrival(0, CALL_MS, () => void arrive(atMs).catch(() => undefined))
    }
    if (time.nowMs < END_MS) caller.timers.after(1, offer)
  }
  const warm = async (): Promise<void> => {
    while (time.nowMs < WARM_MS - 2 * WORK_MS) await call().catch(() => undefined)
  }
  caller.timers.after(0, () => void warm())
  caller.timers.after(WARM_MS, offer)
  await time.runUntil(MEASURE_FROM_MS)
  const before = callee.pausedMs
  await time.runUntil(END_MS)
  const workingMs = END_MS - MEASURE_FROM_MS - (callee.pausedMs - before)
  await time.runUntil(END_MS + 2 * DEADLINE_MS)
  const maxResponses = (capacity * workingMs) / 1_000
  return { goodputRatio: timely / maxResponses, failed }
}

const noNetwork: Network = {
  send: () => Promise.reject(new Error('This network cannot send.')),
  listen: () => Promise.reject(new Error('This network cannot listen.')),
}

/** A network whose messages stay unread while the receiving process is paused. */
function connect(
  caller: EventLoop,
  callee: EventLoop,
  handle: ReturnType<typeof createHandler>,
): Network {
  return {
    ...noNetwork,
    send: (_origin, { method, path, headers, body, signal }) => {
      const readBody = (): Uint8Array => body ?? new Uint8Array()
      return new Promise<WireResponse>((resolve, reject) => {
        const disconnect = new AbortController()
        const onAbort = (): void => {
          callee.scheduleArrival(LATENCY_MS, 0, () => disconnect.abort())
          reject(
            new HoldfastError('HF_CONNECTION_LOST', { detail: 'aborted', cause: signal.reason }),
          )
        }
        signal.addEventListener('abort', onAbort, { once: true })
        const onResponse = (response: WireResponse): void =>
          caller.scheduleArrival(LATENCY_MS, RESPONSE_MS, () => {
            signal.removeEventListener('abort', onAbort)
            resolve(response)
          })
        callee.scheduleArrival(LATENCY_MS, REQUEST_MS, () => {
          void handle({ method, path, headers, readBody, signal: disconnect.signal }).then(
            onResponse,
          )
        })
      })
    },
  }
}

function bytes(length: number, nextFloat: () => number): Uint8Array {
  return Uint8Array.from({ length }, () => Math.floor(nextFloat() * 256))
}

test('goodput stays near capacity when both processes pause for 50 ms three times per second', async () => {
  const twice = await runOverload({ capacity: 200, factor: 2, pauseMs: 50, seed: 1 })
  const more = await runOverload({ capacity: 800, factor: 5, pauseMs: 50, seed: 2 })

  assert.ok(twice.goodputRatio > 0.95, `${twice.goodputRatio} at twice 200/s`)
  assert.ok(more.goodputRatio > 0.95, `${more.goodputRatio} at five times 800/s`)
})

test('a pause that makes every in-flight call late does not open the circuit breaker', async () => {
  // With this seed, the breaker opened before it counted shed requests.
  const { goodputRatio, failed } = await runOverload({
    capacity: 200,
    factor: 10,
    pauseMs: 100,
    seed: 7,
  })

  assert.equal(failed.get('HF_CIRCUIT_OPEN'), undefined)
  assert.ok(goodputRatio > 0.8, `${goodputRatio} at ten times 200/s`)
})
