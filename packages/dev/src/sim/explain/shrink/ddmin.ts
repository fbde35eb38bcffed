/**
 * Delta debugging (ddmin): reduces a failing list to a subset that still fails and from which no
 * item can be removed.
 *
 * The second half is tried before the first, because a run ends when it fails, so the cause is
 * usually near the end. While there are only a few large chunks, each is tried alone, because most
 * failures have several causes that would each be sufficient. With many small chunks, only their
 * complements are tried.
 *
 * Source: Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing Input, TSE 2002.
 *
 * Rejected alternative: QuickXplain (Junker 2004) searches for necessary items instead of
 * sufficient ones. It kept 30 of 50 faults in a case where 2 were sufficient.
 */

/**
 * Tests a subset. Returns the items that were involved in the failure, or `undefined` if the subset
 * passes.
 */
export type SubsetTest<Item> = (subset: readonly Item[]) => Promise<readonly Item[] | undefined>

/** Chunks are tried alone only up to this many. Smaller chunks almost never fail alone. */
const SINGLE_CHUNKS_MAX = 8

/**
 * Returns a failing subset of `items` from which no single item can be removed. `items` itself must
 * fail.
 */
export async function ddmin<Item>(
  items: readonly Item[],
  testSubset: SubsetTest<Item>,
): Promise<readonly Item[]> {
  if ((await testSubset([])) !== undefined || items.length === 0) return []
  let remaining = items
  for (let chunkCount = 2; remaining.length > 1;) {
    const reduced = await findFirstFailing(buildCandidates(remaining, chunkCount), testSubset)
    if (reduced !== undefined) {
      chunkCount =
        reduced.length <= Math.ceil(remaining.length / chunkCount) ? 2 : Math.max(chunkCount - 1, 2)
      remaining = reduced
    } else if (chunkCount < remaining.length)
      chunkCount = Math.min(remaining.length, chunkCount * 2)
    else return remaining
  }
  return remaining
}

/** Returns the subsets to try: the chunks in reverse order, followed by their complements. */
function buildCandidates<Item>(
  items: readonly Item[],
  chunkCount: number,
): readonly (readonly Item[])[] {
  const size = Math.ceil(items.length / chunkCount)
  const starts = Array.from({ length: Math.ceil(items.length / size) }, (_, index) => index * size)
  const chunks = starts.map((start) => items.slice(start, start + size)).toReversed()
  const complements = starts.map((start) => items.toSpliced(start, size))
  if (chunkCount === 2) return chunks
  return chunkCount <= SINGLE_CHUNKS_MAX ? [...chunks, ...complements] : complements
}

async function findFirstFailing<Item>(
  lists: readonly (readonly Item[])[],
  testSubset: SubsetTest<Item>,
): Promise<readonly Item[] | undefined> {
  for (const list of lists) {
    const involved = await testSubset(list)
    if (involved !== undefined) return involved
  }
  return undefined
}
