/**
 * A sleep that reports an abort as a result instead of an error.
 */
import { sleep } from '../world/wait.ts'
import type { World } from '../world/world.ts'

/** Waits for `ms`. Returns false if the signal aborts first. */
export async function pause(
  world: Pick<World, 'timers'>,
  ms: number,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    await sleep(world.timers, ms, signal)
    return !signal.aborted
  } catch {
    return false
  }
}
