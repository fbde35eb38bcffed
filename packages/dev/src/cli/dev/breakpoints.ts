/**
 * Stops Holdfast's monotonic clock and timers while a debugger pauses the process, so that no
 * deadline expires at a breakpoint.
 *
 * A timer reads the clock regularly. While the inspector is open, a long gap between two readings
 * counts as a pause. A long synchronous computation looks the same.
 *
 * Rejected: an inspector session that reports pauses. It would be a debugger itself, and would stop
 * at `debugger` statements when no user is attached.
 */
import { afterUnref, devHooks, nodeClock, nodeTimers, type Timers } from 'holdfast/internal'

const READING_INTERVAL_MS = 50
const GAP_MS_MAX = 200

/** Takes effect whenever the inspector is open, until the process exits. */
export function stopClockAtBreakpoints(): void {
  if (!process.features.inspector) return
  const inspector = process.getBuiltinModule('node:inspector')
  const isDebugging = (): boolean => inspector.url() !== undefined
  const real = { ...nodeClock, ...nodeTimers }
  let readMs = real.monotonicMs()
  let pausedMs = 0

  const monotonicMs = (): number => {
    const nowMs = real.monotonicMs()
    if (nowMs - readMs > GAP_MS_MAX && isDebugging()) pausedMs += Math.floor(nowMs - readMs)
    readMs = nowMs
    return nowMs - pausedMs
  }
  const after: Timers['after'] = (delayMs, run) => {
    const dueMs = monotonicMs() + delayMs
    const runIfDue = (): void => {
      const remainingMs = dueMs - monotonicMs()
      if (remainingMs > 0) cancel = real.after(remainingMs, runIfDue)
      else run()
    }
    let cancel = real.after(delayMs, runIfDue)
    return () => cancel()
  }
  const readRegularly = (): void => {
    monotonicMs()
    afterUnref(READING_INTERVAL_MS, readRegularly)
  }

  readRegularly()
  Object.assign(nodeClock, { monotonicMs })
  Object.assign(nodeTimers, { after })
  devHooks.isDebugging = isDebugging
}
