/**
 * A service with jobs and workflows that take a long time. Each one records a row when it has finished.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { job, workflow, type SqlExecutor } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Naps = z.object({ count: z.int(), ms: z.int() })
const State = z.object({ id: z.string() })

export const work = contract('work', {
  nap: command({ input: Naps }),
  index: command({ input: z.object({ ms: z.int() }) }),
  send: command({ input: z.object({ to: z.array(z.string()) }) }),
  flush: command({ input: z.object({ ids: z.array(z.string()) }) }),
  start: command({ input: z.object({ id: z.enum(['billing', 'batch']) }) }),
})

const database = sql({ migrations: new URL('./audit/migrations/', import.meta.url) })

async function record(tx: Pick<SqlExecutor, 'query'>, id: string, cents = 1): Promise<void> {
  await tx.query('insert into seen (id, cents) values ($1, $2)', [id, cents])
}

const flush = job(work, database, {
  name: 'flush',
  input: z.string(),
  key: () => 'all',
  ordered: true,
  batch: {
    maxWait: '30s',
    run: ({ items, complete }) =>
      complete(({ tx }) => record(tx, items.map(({ input }) => input).join())),
  },
})

const nap = job(work, database, {
  name: 'nap',
  input: Naps,
  checkpoint: z.int(),
  timeout: '2h',
  concurrency: { max: 1 },
  run: async ({ id, input, checkpoint = 0, saveCheckpoint, signal, complete }) => {
    if (input.count < 0) throw new TypeError('negative count')
    for (let done = checkpoint; done < input.count; done += 1) {
      await sleep(input.ms, undefined, { signal })
      await saveCheckpoint(done + 1)
    }
    return complete(({ tx }) => record(tx, id))
  },
})

const send = job(work, database, {
  name: 'send',
  input: z.string(),
  key: (to) => to,
  rate: { max: 3, maxPerKey: 2, per: '1h' },
  run: ({ id, complete }) => complete(({ tx }) => record(tx, id)),
})

const index = job(work, database, {
  name: 'index',
  input: z.int(),
  run: async ({ id, input: ms, complete }) => {
    if (ms < 0) throw new Error('the index is down')
    await sleep(ms)
    return complete(({ tx }) => record(tx, id))
  },
})

const ping = job(work, database, {
  name: 'ping',
  input: z.int(),
  run: ({ complete }) => complete(() => {}),
})

const billing = workflow(work, database, {
  name: 'billing',
  input: State,
  id: ({ id }) => id,
  async run(w, input) {
    await w.transaction('charge', ({ tx }) => record(tx, crypto.randomUUID()), { pivot: true })
    await w.sleep('month', '30d')
    return w.again(input)
  },
})

const item = workflow(work, database, {
  name: 'item',
  input: State,
  id: ({ id }) => id,
  async run(w, { id }) {
    await w.transaction('book', ({ tx }) => record(tx, id), {
      compensate: ({ tx }) => record(tx, `undo ${id}`, -1),
    })
    await w.step('confirm', () => undefined, { compensate: () => undefined })
  },
})

const batch = workflow(work, database, {
  name: 'batch',
  input: State,
  id: ({ id }) => id,
  async run(w) {
    await w.fanOut('items', item, {
      items: ({ after }) => (after ? [] : [{ id: 'a' }, { id: 'b' }]),
    })
    await w.fanOut('pings', ping, { items: [1, 2, 3, 4, 5, 6], compensate: false })
    await w.step('decline', () => w.abort('declined', { final: true }))
  },
})

const workService = service(work, database, {
  jobs: [nap, send, index, ping, flush],
  workflows: [billing, item, batch],
  handlers: {
    flush: async ({ jobs, input }) =>
      void (await jobs.enqueueMany(
        flush,
        input.ids.map((id) => ({ input: id })),
      )),
    nap: async ({ jobs, input }) => void (await jobs.enqueue(nap, input)),
    index: async ({ jobs, input }) =>
      void (await jobs.enqueue(index, input.ms, { uniqueKey: 'all' })),
    send: async ({ jobs, input }) => {
      for (const to of input.to) await jobs.enqueue(send, to, { delay: '1h' })
    },
    start: async ({ workflows, input }) =>
      void (await workflows.start({ billing, batch }[input.id], input)),
  },
})

export const jobSystem = system('jobs', { services: [workService] })
