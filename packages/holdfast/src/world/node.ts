/**
 * The real world's clock, timers and randomness: Node's own, taken at the time of the call.
 *
 * The functions look the globals up late, so that a user's test that replaces them is respected.
 */
import { getRandomValues } from 'node:crypto'
import { TimerWheel } from './timer-wheel.ts'
import type { Clock, Random, Timers } from './world.ts'

/** The longest delay that a Node timer can hold, in ms; longer ones would fire at once. */
const DELAY_MS_MAX = 2_147_483_647

/** Node's clocks. */
export const nodeClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
}

/** Node's timers. They keep the process alive until they ran or were cancelled. */
export const nodeTimers: Timers = {
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(Math.max(delayMs, 0), DELAY_MS_MAX))
    return () => clearTimeout(timer)
  },
}

/** As `nodeTimers.after`, but the process does not stay alive for it. */
export function afterIfAlive(delayMs: number, run: () => void): () => void {
  const timer = setTimeout(run, delayMs).unref()
  return () => clearTimeout(timer)
}

/** Runs something once this turn of the event loop has done its I/O: what was asked meanwhile goes together. */
export function endOfTurn(run: () => void): void {
  setImmediate(run)
}

/**
 * Runs something once all that is settled has been followed, in the same turn of the event loop: what one
 * half of a chunk of messages brought about goes on before the other half is read, and no turn is paid.
 */
export function afterPromises(run: () => void): void {
  queueMicrotask(() => process.nextTick(run))
}

/**
 * Timers that share one of Node's: for the deadlines of calls, of which nearly all are cancelled.
 *
 * After a computation Node runs the timers that became due before it reads what arrived meanwhile. So the
 * alarm lets it read first: who has answered in time is heard, and not told that he is late.
 */
export function nodeWheel(): Timers {
  let timer: NodeJS.Timeout | undefined
  let turn: NodeJS.Immediate | undefined
  const wheel = new TimerWheel(nodeClock, {
    set(delayMs, ring) {
      clearTimeout(timer)
      clearImmediate(turn)
      const readFirst = (): void => {
        turn = setImmediate(ring)
      }
      timer = setTimeout(readFirst, Math.min(delayMs, DELAY_MS_MAX))
    },
    keepAlive(isNeeded) {
      if (isNeeded) timer?.ref()
      else timer?.unref()
    },
  })
  return {
    after: (delayMs, run) => wheel.after(delayMs, run),
    at: (atMs, due) => wheel.at(atMs, due),
    nextTurn: endOfTurn,
  }
}

/** A text in UTF-8. Node's `Buffer` does in a sixth of the time what a `TextEncoder` does. */
export function utf8(text: string): Uint8Array {
  return Buffer.from(text)
}

/** Bytes that are fetched at once: asking the operating system costs more than 256 of them. */
const POOL_BYTES = 4_096

const pool = new Uint8Array(POOL_BYTES)
const view = new DataView(pool.buffer)
let poolHex = ''
let poolUsed = POOL_BYTES

/** Randomness from the operating system. No byte of the pool is given out twice. */
export const nodeRandom: Required<Random> = {
  float: () => view.getUint32(take(4)) / 2 ** 32,
  bytes: (length) => {
    if (length > POOL_BYTES) return getRandomValues(new Uint8Array(length))
    const from = take(length)
    return pool.slice(from, from + length)
  },
  hex: (length) => {
    if (length > POOL_BYTES) return Buffer.from(nodeRandom.bytes(length)).toString('hex')
    const from = take(length)
    return poolHex.slice(2 * from, 2 * (from + length))
  },
}

/** Where the next `length` unused bytes of the pool begin. */
function take(length: number): number {
  if (poolUsed + length > POOL_BYTES) {
    getRandomValues(pool)
    // Written once for all who want digits: a part of a string costs nothing, hexadecimal does.
    poolHex = Buffer.from(pool.buffer).toString('hex')
    poolUsed = 0
  }
  poolUsed += length
  return poolUsed - length
}
