/**
 * The real timer functions, captured before the globals are patched.
 *
 * The simulator needs a real event-loop iteration to know that nothing else will happen at the
 * current simulated instant, and a real stopwatch for its report.
 */

const { setImmediate } = globalThis
const readStopwatch = performance.now.bind(performance)

/** Immediates are scheduled in batches, because the event loop polls for I/O between batches. */
const IMMEDIATE_BATCH_SIZE = 64

/** The resolvers of pending `flushMicrotasks` calls, in order. */
const waiting: (() => void)[] = []
let pendingImmediates = 0

/**
 * Resolves once all microtasks and `nextTick` callbacks have run, which means that simulated code
 * is idle.
 *
 * One immediate is enough for promises, web streams, `fetch` bodies and `import()`. Operations that
 * need more (files, sockets, zlib, threads) are reported as unsimulated I/O. Node.js drains both
 * queues between any two `setImmediate` callbacks, even in the same batch, and batching reduces the
 * cost to a fifth.
 */
export function flushMicrotasks(): Promise<void> {
  if (pendingImmediates === 0) scheduleImmediates()
  return new Promise((resolve) => waiting.push(resolve))
}

/** Waits for a full event-loop iteration, including the poll for files, sockets and threads. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function scheduleImmediates(): void {
  pendingImmediates = IMMEDIATE_BATCH_SIZE
  for (let count = 0; count < IMMEDIATE_BATCH_SIZE; count += 1) setImmediate(resolveNext)
}

function resolveNext(): void {
  pendingImmediates -= 1
  waiting.shift()?.()
}

/** One counter that the watchdog's thread reads. It changes whenever the simulation advances. */
export const progress: Int32Array = new Int32Array(
  new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT),
)

/** Returns the real time since an arbitrary origin, in milliseconds. */
export function stopwatchMs(): number {
  return readStopwatch()
}
