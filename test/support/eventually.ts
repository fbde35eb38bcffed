/** Waits in real time for something that offers no signal. A test on virtual time advances its clock instead. */
import { setTimeout as sleep } from 'node:timers/promises'

/** Long enough that only a check that will never pass reaches it, even on a busy machine. */
const TIMEOUT_MS = 180_000
const PAUSE_MS_MIN = 5
const PAUSE_MS_MAX = 1_000

type Assertions = () => void | Promise<void>
type Condition = () => boolean | Promise<boolean>

/**
 * Repeats `check` until it neither throws nor returns false, and returns its result. Fails after
 * three minutes with the last error, and with `description` or else the source of `check`.
 *
 * A check that returns `undefined` has passed, because a function with assertions returns that. The
 * types therefore reject a check whose result is optional: write `list.find(...) ?? false`.
 *
 * A failed assertion is only repeated, so assert what must hold at all times outside of `check`.
 */
export function eventually(check: Assertions | Condition, description?: string): Promise<void>
export function eventually<Result extends object | string | number | bigint>(
  check: () => Result | false | Promise<Result | false>,
  description?: string,
): Promise<Result>
export async function eventually(check: () => unknown, description?: string): Promise<unknown> {
  const startedMs = performance.now()
  for (;;) {
    let cause: unknown = 'The check returned false.'
    try {
      const result = await check()
      if (result !== false) return result
    } catch (error) {
      cause = error
    }
    const waitedMs = performance.now() - startedMs
    if (waitedMs > TIMEOUT_MS) {
      const expected = description ?? String(check)
      throw new Error(`Timed out waiting for: ${expected}\n${String(cause)}`, { cause })
    }
    // The pause grows with the wait, so that a long wait costs little CPU time.
    await sleep(Math.min(PAUSE_MS_MIN + waitedMs / 5, PAUSE_MS_MAX))
  }
}
