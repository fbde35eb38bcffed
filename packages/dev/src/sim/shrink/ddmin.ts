/**
 * Delta debugging: the part of a list that still fails, and of which nothing more can be left out.
 *
 * The later half is tried before the earlier one: a run ends when it fails, so whatever made it fail
 * stands near its end more often than not. Few large parts are tried by themselves, for most failures have
 * several causes that would each be enough; of many small ones only what is left without each.
 *
 * Source: Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, TSE 2002. Rejected:
 * QuickXplain (Junker 2004), which looks for what is needed and not for what is enough: of fifty faults
 * it kept thirty where two were enough.
 */

/** Tries a part of a list. Gives what of it took part in the failure, or `undefined` if nothing failed. */
export type Try<Item> = (some: readonly Item[]) => Promise<readonly Item[] | undefined>

/** Parts that are tried by themselves; smaller ones nearly never fail alone. */
const PARTS_ALONE_MAX = 8

/** The part of `items` that fails, and of which no one item can be left out. `items` must fail. */
export async function minimal<Item>(
  items: readonly Item[],
  attempt: Try<Item>,
): Promise<readonly Item[]> {
  if ((await attempt([])) !== undefined || items.length === 0) return []
  let left = items
  for (let parts = 2; left.length > 1;) {
    // oxlint-disable-next-line no-await-in-loop -- what is tried next depends on what failed.
    const less = await firstFailing(candidates(left, parts), attempt)
    if (less !== undefined) {
      parts = less.length <= Math.ceil(left.length / parts) ? 2 : Math.max(parts - 1, 2)
      left = less
    } else if (parts < left.length) parts = Math.min(left.length, parts * 2)
    else return left
  }
  return left
}

/** Parts of a list, the last one first, and then the list without each part. */
function candidates<Item>(items: readonly Item[], parts: number): readonly (readonly Item[])[] {
  const size = Math.ceil(items.length / parts)
  const starts = Array.from({ length: Math.ceil(items.length / size) }, (_, part) => part * size)
  const alone = starts.map((start) => items.slice(start, start + size)).toReversed()
  const without = starts.map((start) => items.toSpliced(start, size))
  if (parts === 2) return alone
  return parts <= PARTS_ALONE_MAX ? [...alone, ...without] : without
}

async function firstFailing<Item>(
  lists: readonly (readonly Item[])[],
  attempt: Try<Item>,
): Promise<readonly Item[] | undefined> {
  for (const list of lists) {
    // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
    const involved = await attempt(list)
    if (involved !== undefined) return involved
  }
  return undefined
}
