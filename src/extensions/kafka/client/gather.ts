/**
 * Combines the calls that the partitions of a topic make at nearly the same time, so that they share
 * one request or one transaction.
 */
import type { Timers } from '../../../core/base/world/world.ts'

/** The responses to the fetches that one write has completed arrive within this time. */
const GATHER_MS = 1

/** Returns a function that passes its item to `run`, together with those of other calls. They all get its result. */
export function gather<Item, Result>(
  timers: Timers,
  run: (items: readonly Item[]) => Promise<Result>,
): (item: Item) => Promise<Result> {
  let open: { readonly items: Item[]; readonly result: Promise<Result> } | undefined
  const close = (): Promise<Result> => {
    const { items = [] } = open ?? {}
    open = undefined
    return run(items)
  }
  return (item) => {
    open ??= {
      items: [],
      result: new Promise<void>((resolve) => timers.after(GATHER_MS, resolve)).then(close),
    }
    open.items.push(item)
    return open.result
  }
}
