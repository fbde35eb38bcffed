/** Holdfast's programs, with default settings. They also run on version 0.4. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  connect,
  event,
  events,
  type Holdfast,
  job,
  startWorker,
  subscribe,
  workflow,
} from 'holdfast'
import { Pool } from 'pg'
import { z } from 'zod'
import { median } from '../method/statistics.ts'
import { inTransaction } from '../method/transaction.ts'
import {
  ANSWER,
  type Commands,
  generateTokens,
  mark,
  nowMs,
  type Program,
  PROGRESS,
  range,
  type Settings,
  stayBusy,
} from './program.ts'

type Work = Parameters<typeof startWorker>[0]

/** Returns a program that runs `work` in a worker, and has the same commands in a worker and in a client. */
function program(
  work: Work,
  commands: (holdfast: Holdfast, settings: Settings) => Commands,
): Program {
  return async (settings) => {
    const environment = { DATABASE_URL: settings.url, HOLDFAST_RELEASE: settings.release }
    if (!settings.isWorker) return commands(connect({ environment }), settings)
    const worker = await startWorker({ ...work, environment })
    return { ...commands(worker, settings), drain: () => worker.drain() }
  }
}

const byNumber = { input: z.int(), id: String }
const sized = {
  input: z.object({ id: z.int(), size: z.int() }),
  id: ({ id }: { id: number }) => String(id),
}
const message = { events: { message: z.object({}) } }

const EVERY_MESSAGE = { timeout: '1h', match: () => true } as const

const stream = workflow({
  name: 'stream',
  ...byNumber,
  output: z.number(),
  run: (w) =>
    w.step('answer', async ({ write }) => {
      for await (const token of generateTokens()) write(token)
    }),
})

const tokens = program({ workflows: [stream] }, ({ workflows }) => ({
  start: async (id) => void (await workflows.start(stream, id)),
  async watch(firstId, count) {
    const delays: number[] = []
    const watch = async (index: number): Promise<void> => {
      for await (const each of workflows.watch(stream, String(firstId + index)))
        if (each.type === 'output') delays.push(nowMs() - each.value)
    }
    await Promise.all(range(count).map(watch))
    return { delayMs: median(delays), count: delays.length }
  },
}))

const busy = workflow({
  name: 'busy',
  ...sized,
  ...message,
  async run(w, { size }) {
    const listen = async (): Promise<void> => {
      for (const n of range(size)) {
        await w.wait(`message:${n}`, 'message', EVERY_MESSAGE)
        await w.step(`react:${n}`, mark)
      }
    }
    await Promise.all([w.step('work', stayBusy), listen()])
  },
})

const chat = workflow({
  name: 'chat',
  ...sized,
  ...message,
  async run(w, { size }) {
    for (const n of range(size)) {
      await w.wait(`message:${n}`, 'message', EVERY_MESSAGE)
      await w.step(`answer:${n}`, () => {
        mark()
        return ANSWER
      })
    }
  },
})

function conversation(declared: typeof chat): Program {
  return program({ workflows: [declared] }, ({ workflows }) => ({
    start: async (id, size) => void (await workflows.start(declared, { id, size })),
    send: async (id) => void (await workflows.send(declared, String(id), 'message', {})),
  }))
}

const cancelable = job({
  name: 'cancelable',
  async run({ signal }) {
    mark()
    await once(signal, 'abort')
    mark()
    signal.throwIfAborted()
  },
})

const cancel = program({ jobs: [cancelable] }, ({ jobs }) => {
  const ids: string[] = []
  return {
    enqueue: async () => void ids.push((await jobs.enqueue(cancelable)).id),
    cancel: async () => void (await jobs.cancel(cancelable, ids.shift() ?? '')),
  }
})

/** Its step ends only in another process than the one that started the run. */
const interrupted = workflow({
  name: 'interrupted',
  ...byNumber,
  run: (w, pid) =>
    w.step('work', async () => {
      mark()
      if (pid === process.pid) await stayBusy()
    }),
})

const interrupt = program({ workflows: [interrupted] }, ({ workflows }) => ({
  start: async () => void (await workflows.start(interrupted, process.pid)),
}))

const INSERT_ORDER = 'insert into orders default values'

const singleJobs: Program = (settings) => {
  const declared = range(settings.names).map((n) => job({ name: `job${n}`, run: mark }))
  const pick = (n: number) => declared[n % declared.length] ?? assert.fail()
  const pool = new Pool({ connectionString: settings.url })
  return program({ jobs: declared }, (holdfast) => ({
    enqueue: async (n) => void (await holdfast.jobs.enqueue(pick(n), n)),
    delay: async (n, ms) => void (await holdfast.jobs.enqueue(pick(n), n, { delay: `${ms}ms` })),
    async call(n) {
      const { id } = await holdfast.jobs.enqueue(pick(n), n)
      await holdfast.jobs.wait(pick(n), id)
    },
    async enqueueMany(count) {
      const entries = range(count).map((n) => ({ input: n, tenant: `t${n}` }))
      await holdfast.jobs.enqueueMany(pick(0), entries)
    },
    async order(count) {
      for (const n of range(count))
        await inTransaction(pool, async (client) => {
          await client.query(INSERT_ORDER)
          await holdfast.in(client).jobs.enqueue(pick(n), n)
        })
    },
  }))(settings)
}

const orders = events('orders', { placed: event({ payload: z.object({}) }) })
const subscriptions = [subscribe(orders.placed, mark, { subscriber: 'billing' })]

const subscriber = program({ subscriptions }, (holdfast, { url }) => {
  const pool = new Pool({ connectionString: url })
  return {
    order: () =>
      inTransaction(pool, async (client) => {
        await client.query(INSERT_ORDER)
        await holdfast.in(client).emit(orders.placed, {})
      }),
  }
})

const reporting = workflow({
  name: 'reporting',
  ...byNumber,
  run: (w) =>
    w.step('work', async ({ progress }) => {
      for (const n of range(PROGRESS.reports)) {
        await sleep(PROGRESS.pauseMs)
        progress({ done: n + 1, total: PROGRESS.reports, message: String(nowMs()) })
      }
      await sleep(PROGRESS.pauseMs)
    }),
})

const progress = program({ workflows: [reporting] }, ({ workflows }) => ({
  start: async (id) => void (await workflows.start(reporting, id)),
  async watch(id) {
    const delays: number[] = []
    for await (const each of workflows.watch(reporting, String(id)))
      if (each.type === 'progress' && each.progress)
        delays.push(nowMs() - Number(each.progress.message))
    return { delayMs: median(delays) }
  },
}))

const child = workflow({
  name: 'child',
  input: z.string(),
  id: String,
  run: (w) => w.step('work', () => 1),
})

const shapes = [
  workflow({
    name: 'steps',
    ...sized,
    async run(w, { size }) {
      for (const n of range(size)) await w.step(`step:${n}`, () => n)
    },
  }),
  workflow({
    name: 'sleeps',
    ...sized,
    async run(w, { size }) {
      for (const n of range(size)) {
        await w.step(`step:${n}`, () => n)
        await w.sleep(`sleep:${n}`, '1ms')
      }
    },
  }),
  workflow({
    name: 'children',
    ...sized,
    async run(w, { id, size }) {
      for (const n of range(size)) await w.child(`child:${n}`, child, `${id}:${n}`)
    },
  }),
  workflow({
    name: 'fanOut',
    ...sized,
    async run(w, { id, size }) {
      await w.fanOut('all', child, { items: range(size).map((n) => `${id}:${n}`) })
    },
  }),
]

const runs = program({ workflows: [child, ...shapes] }, ({ workflows }) =>
  Object.fromEntries(
    shapes.map((shape) => [
      shape.name,
      async (id: number, size: number) => {
        await workflows.start(shape, { id, size })
        assert.equal((await workflows.wait(shape, String(id)))?.status, 'completed')
      },
    ]),
  ),
)

const large = workflow({
  name: 'large',
  ...byNumber,
  async run(w) {
    await w.step('load', () => {
      mark()
      return 'x'.repeat(200_000)
    })
    await w.sleep('rest', '1d')
  },
})

const openRuns = program({ workflows: [large] }, ({ workflows }) => ({
  async start(firstId, count) {
    for (const n of range(count)) await workflows.start(large, firstId + n)
  },
}))

const report = job({ name: 'report', run() {} })

const STAFF = { name: 'ada', canView: true, canReadPayloads: true, canChange: true }

const stored = program({ jobs: [report], workflows: [child] }, ({ jobs, workflows }, { url }) => {
  const pool = new Pool({ connectionString: url })
  const opening = import('holdfast/console').then(({ createConsole }) =>
    createConsole({ pool, user: () => STAFF }),
  )
  const get = (query: string) => async (): Promise<void> => {
    const response = await (await opening).fetch(new Request(`http://localhost/?${query}`))
    assert.equal(response.status, 200, await response.text())
  }
  return {
    /** Adds 10,000 jobs of 100 tenants, and 100 runs. */
    async fill(part) {
      await jobs.enqueueMany(
        report,
        range(10_000).map((n) => ({ input: n, tenant: `t${n % 100}` })),
      )
      await Promise.all(range(100).map((n) => workflows.start(child, `${part}:${n}`)))
    },
    async count() {
      let page = await jobs.count(report)
      while (page.next !== undefined) page = await jobs.count(report, { after: page.next })
    },
    countWithSql: async () =>
      void (await pool.query(`select count(*) from hf.job where name = 'report'`)),
    overview: get('api=overview'),
    list: get('api=jobs'),
    search: get('api=search&q=0:7'),
  }
})

/** The programs by name. */
export const programs: Readonly<Record<string, Program>> = {
  tokens,
  busy: conversation(busy),
  chat: conversation(chat),
  cancel,
  interrupt,
  job: singleJobs,
  subscriber,
  progress,
  runs,
  openRuns,
  stored,
}
