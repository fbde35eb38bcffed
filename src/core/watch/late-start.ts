/**
 * Lets a watch wait for work that does not exist yet. A browser often opens its watch together with the request that
 * starts the run, and it never reconnects after `not-found`.
 */
import type { Abort } from '../base/world/network.ts'
import { sleep } from '../base/world/wait.ts'
import type { Timers } from '../base/world/world.ts'
import { START_POSITION } from '../model/watch.ts'

/** They add up to 5 seconds, and grow because each watch repeats its own lookup. */
const DELAYS_MS = [100, 200, 400, 800, 1_500, 2_000]

/** One watch. */
export interface LateStart<Item> {
  /** A reader that has received output is not early, so it does not wait. */
  readonly after: string
  readonly timers: Timers
  readonly ended: Abort
  /** Looks the work up, and follows it. */
  read(): AsyncIterable<Item>
  /** True if the item says that the work does not exist. */
  isMissing(item: Item): boolean
}

/** Yields the items of `read`, and calls it again for a while if its first item says that the work is missing. */
export async function* readOnceStarted<Item>(watch: LateStart<Item>): AsyncGenerator<Item> {
  const { after, timers, ended } = watch
  for (const delayMs of after === START_POSITION ? DELAYS_MS : []) {
    let isFound = false
    for await (const item of watch.read()) {
      isFound ||= !watch.isMissing(item)
      if (isFound) yield item
    }
    if (isFound) return
    await sleep(timers, delayMs, ended).catch(() => undefined)
    if (ended.aborted) return
  }
  yield* watch.read()
}
