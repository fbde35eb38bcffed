/**
 * What the machine really has, taken before anything is replaced.
 *
 * The simulator itself needs two real things: a turn of Node's event loop, to know that nothing more
 * will happen at this instant, and a stopwatch for its report.
 */

const { setImmediate } = globalThis
const readStopwatch = performance.now.bind(performance)

/** Turns that are ordered together, since the event loop asks the machine for news between two orders. */
const TURNS_AT_ONCE = 64

/** Who waits for a turn, in their order. */
const waiting: (() => void)[] = []
let turnsToCome = 0

/**
 * Resolves once every microtask and every `nextTick` has run: then the simulated world is at rest.
 *
 * One turn is exact for promises, web streams, `fetch` bodies and `import()`. What needs more turns
 * (files, sockets, zlib, threads) is refused as an escape. Node runs whatever is due between any two
 * callbacks of `setImmediate`, also where both were ordered at once, which costs a fifth.
 */
export function turn(): Promise<void> {
  if (turnsToCome === 0) orderTurns()
  return new Promise((resolve) => waiting.push(resolve))
}

/** A turn in which the event loop also hears what came from outside: files, sockets, threads. */
export function wholeTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function orderTurns(): void {
  turnsToCome = TURNS_AT_ONCE
  for (let count = 0; count < TURNS_AT_ONCE; count += 1) setImmediate(takeTurn)
}

function takeTurn(): void {
  turnsToCome -= 1
  waiting.shift()?.()
}

/** One counter that the watchdog's thread reads. It changes whenever the simulation advances. */
export const progress: Int32Array = new Int32Array(
  new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT),
)

/** Milliseconds of real time since an arbitrary start. */
export function stopwatchMs(): number {
  return readStopwatch()
}
