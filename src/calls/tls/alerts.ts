/**
 * Limits how often problems are reported, because an unauthenticated client can cause them at will.
 */
import { nodeClock } from '../../core/base/world/node.ts'

const WINDOW_MS = 60_000
const ALERTS_PER_WINDOW_MAX = 20

/** Returns a function that passes on each distinct error once per minute, and at most 20 in all. */
export function limitAlerts(onError: (error: unknown) => void): (error: unknown) => void {
  const reported = new Set<string>()
  let windowEndMs = 0
  return (error) => {
    const nowMs = nodeClock.monotonicMs()
    if (nowMs >= windowEndMs) {
      windowEndMs = nowMs + WINDOW_MS
      reported.clear()
    }
    const key = String(error)
    if (reported.has(key) || reported.size >= ALERTS_PER_WINDOW_MAX) return
    reported.add(key)
    onError(error)
  }
}
