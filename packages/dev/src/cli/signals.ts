/**
 * Somebody wishes that the program ends: Ctrl-C, or SIGTERM.
 *
 * One wish may arrive twice, for a terminal signals everybody, and npm and `node --watch` pass on what they hear.
 * Whoever wishes again, later than an echo, does not want to wait for what is still to be done.
 */
import { nodeClock } from 'holdfast/internal'

/** The exit code of a program that SIGINT ended, as shells know it. */
export const INTERRUPTED = 130

/** An echo comes sooner than this, in ms. */
const ECHO_MS_MAX = 500

/** Calls `end` once; a second wish ends the program at once. The result stops listening, if nobody has wished. */
export function onWish(signals: readonly NodeJS.Signals[], end: () => void): () => void {
  let wishedMs: number | undefined
  const wished = (): void => {
    const nowMs = nodeClock.monotonicMs()
    if (wishedMs !== undefined && nowMs - wishedMs > ECHO_MS_MAX) process.exit(INTERRUPTED)
    if (wishedMs === undefined) end()
    wishedMs ??= nowMs
  }
  for (const signal of signals) process.on(signal, wished)
  return () => {
    // The echo may come when all is done, and would end the program before it has said so.
    if (wishedMs === undefined) for (const signal of signals) process.off(signal, wished)
  }
}
