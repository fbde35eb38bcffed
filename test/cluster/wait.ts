/** The clock of a run, and bounded waits for a state. */
import { setTimeout as pause } from 'node:timers/promises'

/** Milliseconds since the driver started. All times of a run come from this one clock. */
export function nowMs(): number {
  return Math.round(performance.now() * 10) / 10
}

/** Prints a line of progress. */
export function log(text: string): void {
  console.log(`${(nowMs() / 1_000).toFixed(1).padStart(7)} s  ${text}`)
}

type Condition = () => boolean | Promise<boolean>

/** Polls until the condition holds. Returns false after `timeoutMs`. An error counts as false. */
export async function becomesTrue(
  condition: Condition,
  timeoutMs: number,
  intervalMs = 200,
): Promise<boolean> {
  const untilMs = nowMs() + timeoutMs
  while (nowMs() < untilMs) {
    if (
      await Promise.resolve()
        .then(condition)
        .catch(() => false)
    )
      return true
    await pause(intervalMs)
  }
  return false
}
