/** Polls a condition in real time. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'

const WAIT_MS_MAX = 60_000

/** Resolves when `isTrue` returns true. Fails after a minute. */
export async function waitFor(
  what: string,
  isTrue: () => boolean | Promise<boolean>,
): Promise<void> {
  const untilMs = performance.now() + WAIT_MS_MAX
  while (performance.now() < untilMs) {
    if (await isTrue()) return
    await pause(25)
  }
  assert.fail(`timed out waiting until ${what}`)
}
