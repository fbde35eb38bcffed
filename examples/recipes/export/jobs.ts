/**
 * A long export that shows its progress, and resumes at the page where it was interrupted.
 */
import { job } from 'holdfast'
import { z } from 'zod'

/** Stands for the SDK of an object store. */
export const storage = { put: async (_name: string, _text: string) => {} }

/** To show the progress, pass the ID from `jobs.enqueue` to `jobs.get` or `jobs.watch`. */
export const exportOrders = job({
  name: 'exportOrders',
  input: z.object({}),
  checkpoint: z.object({ afterId: z.int(), parts: z.int(), done: z.int() }),
  timeout: '6h',
  async run({ id, checkpoint, saveCheckpoint, progress, read, signal, complete }) {
    let at = checkpoint ?? { afterId: 0, parts: 0, done: 0 }
    for (;;) {
      signal.throwIfAborted()
      const text = 'select id, cents from orders where id > $1 order by id limit 1000'
      const { rows } = await read((tx) =>
        tx.query<{ id: number; cents: number }>(text, [at.afterId]),
      )
      const last = rows.at(-1)
      if (last === undefined) break
      // A crash before the checkpoint repeats this part, which overwrites the same object.
      await storage.put(
        `${id}/${at.parts}.csv`,
        rows.map((row) => `${row.id},${row.cents}\n`).join(''),
      )
      at = { afterId: last.id, parts: at.parts + 1, done: at.done + rows.length }
      progress({ done: at.done })
      await saveCheckpoint(at)
    }
    return complete(({ tx }) => tx.defer('insert into exports values ($1, $2)', [id, at.parts]))
  },
})
