/**
 * A long export that shows its progress, and resumes at the page where it was interrupted.
 */
import { dependency, job } from 'holdfast'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export const reports = contract('reports', {
  start: command({ input: z.object({}), output: z.string(), idempotencyKey: 'from-caller' }),
  status: query({
    input: z.object({ id: z.string() }),
    output: z.object({ status: z.string(), rows: z.int() }),
  }),
})

export const storage = dependency('storage', () => ({
  put: async (name: string, text: string): Promise<void> => console.log(name, text.length),
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const exportOrders = job(reports, database, {
  name: 'exportOrders',
  input: z.object({}),
  checkpoint: z.object({ afterId: z.int(), parts: z.int(), done: z.int() }),
  timeout: '6h',
  async run({ id, checkpoint, saveCheckpoint, progress, read, use, signal, complete }) {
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
      await use(storage).put(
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

const reportsService = service(reports, database, {
  dependencies: [storage],
  jobs: [exportOrders],
  handlers: {
    start: async ({ jobs }) => (await jobs.enqueue(exportOrders, {})).id,
    async status({ jobs, input }) {
      const found = await jobs.get(exportOrders, input.id)
      return { status: found?.status ?? 'unknown', rows: found?.progress?.done ?? 0 }
    },
  },
})

export const recipe = system('export', { services: [reportsService] })
