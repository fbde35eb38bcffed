/**
 * Several starts of one subject, which take turns.
 *
 * Intuition: one program, started twice, is compiled in two ways. In a whole call that is lost among everything else;
 * in a loop of some hundred nanoseconds it is not, and more windows of one process say nothing about it.
 */
import type { Opened } from './bench.ts'

/** Opens the subject so often, one start after the other. Each window is taken of the next one. */
export async function severalStarts(count: number, start: () => Promise<Opened>): Promise<Opened> {
  const all: Opened[] = []
  const close = async (): Promise<void> => void (await Promise.all(all.map((each) => each.close())))
  try {
    // oxlint-disable-next-line no-await-in-loop -- side by side they would warm up unequally.
    while (all.length < count) all.push(await start())
  } catch (error) {
    await close()
    throw error
  }
  let taken = 0
  return { sample: async (turn) => all[taken++ % count]?.sample(turn) ?? {}, close }
}
