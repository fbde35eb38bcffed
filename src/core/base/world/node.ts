/**
 * The Node.js implementations of the clock, timers and randomness.
 *
 * Globals are looked up on each call, so that tests can replace them with fakes. `afterIo` and
 * `afterMicrotasks` avoid globals, because fake timers would otherwise stop all I/O.
 */
import { AsyncResource } from 'node:async_hooks'
import { getRandomValues } from 'node:crypto'
import * as perfHooks from 'node:perf_hooks'
import * as timers from 'node:timers'
import { devHooks } from './dev-hooks.ts'
import { randomHex } from './random.ts'
import { TimerWheel } from './timer-wheel.ts'
import type { Clock, Network, Random, Timers, World } from './world.ts'

/** Importing `node:process` would evaluate its lazy properties, which opens standard input and takes 2 ms. */
const nextTick = process.nextTick.bind(process)

/** Fake timers replace the global `performance` by an object without this. */
const { nodeTiming } = perfHooks.performance

/** The maximum delay of a Node.js timer, in ms. A longer delay would fire immediately. */
const DELAY_MS_MAX = 2_147_483_647

/** The Node.js monotonic and wall clocks. */
export const nodeClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
}

/** Node.js timers, which keep the process alive until they fire or are canceled. */
export const nodeTimers: Timers = {
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(Math.max(delayMs, 0), DELAY_MS_MAX))
    return () => clearTimeout(timer)
  },
}

/** Waits for real time, even if a test has replaced the global timers. */
export async function sleepInRealTime(delayMs: number): Promise<void> {
  await timers.promises.setTimeout(delayMs)
}

/** Works like `nodeTimers.after`, but does not keep the process alive. */
export function afterUnref(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs).unref()
  return () => clearTimeout(timer)
}

/**
 * Runs a callback after the I/O phase of the current event-loop iteration, so that work queued
 * until then can be batched.
 */
export function afterIo(run: () => void): void {
  timers.setImmediate(run)
}

/**
 * Runs a callback when the current code has nothing left to do but wait. After an `await`, that is
 * when the microtask queue is empty. In the callback of a timer or of I/O, it is when that returns.
 */
export function afterMicrotasks(run: () => void): void {
  nextTick(run)
}

/**
 * Creates timers that share a single Node.js timer. They are intended for call deadlines, nearly
 * all of which are canceled.
 *
 * After a long computation, Node.js runs expired timers before it reads pending I/O. These timers
 * therefore fire after the I/O phase, so that a response that arrived in time is not reported as a
 * timeout.
 */
export function createNodeTimerWheel(): Timers {
  const simulated = devHooks.simulatedTimers?.()
  if (simulated !== undefined) return simulated
  let timer: NodeJS.Timeout | undefined
  let immediate: NodeJS.Immediate | undefined
  // Otherwise all timers would run in the async context of the job or the request that has set the earliest one.
  const owner = new AsyncResource('holdfast.timers')
  const wheel = new TimerWheel(nodeClock, {
    set(delayMs, fire) {
      clearTimeout(timer)
      clearImmediate(immediate)
      const fireAfterIo = (): void => {
        immediate = owner.runInAsyncScope(() => setImmediate(fire))
      }
      timer = setTimeout(fireAfterIo, Math.min(delayMs, DELAY_MS_MAX))
    },
    keepAlive(isNeeded) {
      if (isNeeded) timer?.ref()
      else timer?.unref()
    },
  })
  return {
    after: (delayMs, run) => wheel.after(delayMs, run),
    at: (atMs, due) => wheel.at(atMs, due),
    afterUnref,
    nextIteration: afterIo,
    idleMs: () => nodeTiming.idleTime,
  }
}

/** True if the process's `NODE_ENV` is `production`. */
export function isProduction(): boolean {
  return process.env['NODE_ENV'] === 'production'
}

/** Encodes a string as UTF-8. `Buffer` is six times faster than `TextEncoder`. */
export function utf8(text: string): Uint8Array {
  return Buffer.from(text)
}

/**
 * The number of random bytes fetched at once. The overhead of one fetch exceeds the cost of
 * generating 256 bytes.
 */
const POOL_BYTES = 4_096

const pool = new Uint8Array(POOL_BYTES)
const view = new DataView(pool.buffer)
let poolHex = ''
let poolUsed = POOL_BYTES

/**
 * Random values from the operating system. A simulated process gets seeded values instead. It must not use the pool,
 * whose remaining bytes would make its run depend on what the real process did before.
 */
export const nodeRandom: Required<Random> = {
  float: () => currentRandom().float(),
  bytes: (length) => currentRandom().bytes(length),
  hex: (length) => randomHex(currentRandom(), length),
}

const currentRandom = (): Random => devHooks.simulatedRandom?.() ?? pooledRandom

/** No byte of the pool is used twice. */
const pooledRandom: Required<Random> = {
  float: () => view.getUint32(take(4)) / 2 ** 32,
  bytes: (length) => {
    if (length > POOL_BYTES) return getRandomValues(new Uint8Array(length))
    const from = take(length)
    return pool.slice(from, from + length)
  },
  hex: (length) => {
    if (length > POOL_BYTES) return Buffer.from(pooledRandom.bytes(length)).toString('hex')
    const from = take(length)
    return poolHex.slice(2 * from, 2 * (from + length))
  },
}

/** Reserves `length` unused bytes of the pool and returns their offset. */
function take(length: number): number {
  if (poolUsed + length > POOL_BYTES) {
    getRandomValues(pool)
    // Encode the whole pool once, because slicing a string is much cheaper than hex encoding.
    poolHex = Buffer.from(pool.buffer).toString('hex')
    poolUsed = 0
  }
  poolUsed += length
  return poolUsed - length
}

/** Creates a `World` from the Node.js clock, timers and random source, and the given network. */
export function nodeWorld(network: Network): World {
  return { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom, network }
}
