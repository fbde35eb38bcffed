/**
 * The baseline of the `policy` benchmark: retries, a retry budget, a circuit breaker, a bulkhead and a deadline,
 * hand-written in one function. It has no half-open state, jitter or queue, so it is not fit for production.
 */
const TICK_MS = 10
const IN_FLIGHT_MAX = 32
const ATTEMPTS_MAX = 3

interface PendingCall {
  endTick: number
  onTimeout: ((error: Error) => void) | undefined
}

/** Wraps `run` in the hand-written policies. */
export function withBaselinePolicies<T>(run: () => Promise<T>): () => Promise<T> {
  const pending = new Set<PendingCall>()
  const ticker = setInterval(() => {
    tick += 1
    for (const each of pending) if (each.endTick <= tick) each.onTimeout?.(new Error('too late'))
  }, TICK_MS)
  ticker.unref()
  let tick = 0
  let tokens = 100
  let failures = 0
  let openUntilTick = 0

  return async () => {
    if (tick < openUntilTick) throw new Error('open')
    if (pending.size >= IN_FLIGHT_MAX) throw new Error('full')
    const call: PendingCall = { endTick: tick + 1_000 / TICK_MS, onTimeout: undefined }
    pending.add(call)
    try {
      for (let attempt = 1; ; attempt += 1) {
        try {
          const value = await runWithTimeout(run, call)
          tokens = Math.min(100, tokens + 1)
          failures = 0
          return value
        } catch (error) {
          failures += 1
          if (failures > 20) openUntilTick = tick + 1_000 / TICK_MS
          if (attempt === ATTEMPTS_MAX || tokens < 10 || tick >= call.endTick) throw error
          tokens -= 10
        }
      }
    } finally {
      pending.delete(call)
    }
  }
}

function runWithTimeout<T>(run: () => Promise<T>, call: PendingCall): Promise<T> {
  return new Promise((resolve, reject) => {
    call.onTimeout = reject
    run().then(resolve, reject)
  })
}
