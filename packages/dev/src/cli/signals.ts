/**
 * Handles SIGINT and SIGTERM.
 *
 * The first signal starts a graceful shutdown. Repeats within 500 ms are ignored, because the
 * terminal signals the whole process group and npm and `node --watch` also forward signals. A later
 * signal exits immediately.
 */
import { nodeClock } from 'holdfast/internal'

/** The conventional exit code of a process that was ended by SIGINT. */
export const INTERRUPTED = 130

/** A signal that arrives within this time of the first one is treated as a forwarded copy. */
const DUPLICATE_WINDOW_MS = 500

/**
 * Calls `end` on the first signal. Returns a function that removes the listeners, unless a signal
 * has already arrived.
 */
export function onSignal(
  signals: readonly NodeJS.Signals[],
  end: (signal: NodeJS.Signals) => void,
): () => void {
  let firstSignalMs: number | undefined
  const listener = (signal: NodeJS.Signals): void => {
    const nowMs = nodeClock.monotonicMs()
    if (firstSignalMs !== undefined && nowMs - firstSignalMs > DUPLICATE_WINDOW_MS)
      process.exit(INTERRUPTED)
    if (firstSignalMs !== undefined) return
    firstSignalMs = nowMs
    end(signal)
  }
  for (const signal of signals) process.prependListener(signal, listener)
  return () => {
    // A forwarded copy may still arrive, and without a listener it would kill the process before it
    // prints its results.
    if (firstSignalMs === undefined) for (const signal of signals) process.off(signal, listener)
  }
}
