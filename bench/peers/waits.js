/** The peers of `waits`, with default settings. Each has the commands of its namesake in `../waits/holdfast.ts`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from '../method/statistics.ts'
import { inTransaction } from '../method/transaction.ts'
import { ANSWER, generateTokens, mark, nowMs, PROGRESS, range, stayBusy } from '../waits/program.ts'

const entries = (count) => range(count).map((n) => ({ data: { n }, group: { id: `t${n}` } }))

const HOUR_SECONDS = 3_600

/**
 * Returns a program whose worker registers the workflows of `declare`. It starts them directly, which is faster than
 * through a queue. A client launches DBOS too, because a `DBOSClient` receives no notifications and would poll.
 */
function dbosProgram(declare, commands) {
  return async ({ url, isWorker }) => {
    const { DBOS } = await import('@dbos-inc/dbos-sdk')
    const workflows = {}
    for (const [name, run] of Object.entries(declare(DBOS, workflows)))
      workflows[name] = DBOS.registerWorkflow(run, { name })
    DBOS.setConfig({
      name: 'bench',
      systemDatabaseUrl: url,
      executorID: isWorker ? 'worker' : 'web',
      runAdminServer: false,
      logLevel: 'error',
    })
    await DBOS.launch()
    const start = (name, id, input) =>
      DBOS.startWorkflow(workflows[name], { workflowID: String(id) })(input)
    return commands({ start, client: DBOS })
  }
}

const step = (DBOS, run) => DBOS.runStep(async () => run(), { name: 'step' })

const conversation = ({ start, client }) => ({
  start: async (id, size) => void (await start('run', id, size)),
  send: (id) => client.send(String(id), {}, 'message'),
})

export const dbos = {
  tokens: dbosProgram(
    (DBOS) => ({
      async run() {
        await step(DBOS, async () => {
          for await (const token of generateTokens()) await DBOS.writeStream('answer', token)
        })
        await DBOS.closeStream('answer')
      },
    }),
    ({ start, client }) => ({
      start: async (id) => void (await start('run', id)),
      async watch(firstId, count) {
        const delays = []
        const watch = async (index) => {
          for await (const token of client.readStream(String(firstId + index), 'answer'))
            delays.push(nowMs() - token)
        }
        await Promise.all(range(count).map(watch))
        return { delayMs: median(delays), count: delays.length }
      },
    }),
  ),

  busy: dbosProgram(
    (DBOS) => ({
      async run(size) {
        const working = step(DBOS, stayBusy)
        for (let n = 0; n < size; n += 1) {
          await DBOS.recv('message', HOUR_SECONDS)
          await step(DBOS, mark)
        }
        await working
      },
    }),
    conversation,
  ),

  chat: dbosProgram(
    (DBOS) => ({
      async run(size) {
        for (let n = 0; n < size; n += 1) {
          await DBOS.recv('message', HOUR_SECONDS)
          await step(DBOS, () => {
            mark()
            return ANSWER
          })
        }
      },
    }),
    conversation,
  ),

  interrupt: dbosProgram(
    (DBOS) => ({
      run: (pid) =>
        step(DBOS, async () => {
          mark()
          if (pid === process.pid) await stayBusy()
        }),
    }),
    ({ start }) => ({ start: async () => void (await start('run', process.pid, process.pid)) }),
  ),

  progress: dbosProgram(
    (DBOS) => ({
      async run() {
        for (const n of range(PROGRESS.reports)) {
          await step(DBOS, () => sleep(PROGRESS.pauseMs))
          await DBOS.setEvent(`progress:${n}`, nowMs())
        }
      },
    }),
    ({ start, client }) => ({
      start: async (id) => void (await start('run', id)),
      async watch(id) {
        const delays = []
        for (const n of range(PROGRESS.reports)) {
          const reportedMs = await client.getEvent(String(id), `progress:${n}`)
          delays.push(nowMs() - reportedMs)
        }
        return { delayMs: median(delays) }
      },
    }),
  ),

  runs: dbosProgram(
    (DBOS, workflows) => ({
      child: () => step(DBOS, () => 1),
      async steps(size) {
        for (const n of range(size)) await step(DBOS, () => n)
      },
      async sleeps(size) {
        for (const n of range(size)) {
          await step(DBOS, () => n)
          await DBOS.sleep(1)
        }
      },
      async children(size) {
        const { child } = workflows
        for (let n = 0; n < size; n += 1) await child()
      },
      async fanOut(size) {
        const handles = []
        for (let n = 0; n < size; n += 1) handles.push(await DBOS.startWorkflow(workflows.child)())
        for (const handle of handles) await handle.getResult()
      },
    }),
    ({ start }) =>
      Object.fromEntries(
        ['steps', 'sleeps', 'children', 'fanOut'].map((name) => [
          name,
          async (id, size) => void (await (await start(name, id, size)).getResult()),
        ]),
      ),
  ),
}

async function graphileJobs({ url, isWorker, names }) {
  const { Logger, makeWorkerUtils, run } = await import('graphile-worker')
  const { Pool } = await import('pg')
  const options = { connectionString: url, logger: new Logger(() => () => {}) }
  if (isWorker) {
    const taskList = Object.fromEntries(range(names).map((n) => [`job${n}`, mark]))
    const runner = await run({ ...options, taskList, noHandleSignals: true })
    return { drain: () => runner.stop() }
  }
  const utils = await makeWorkerUtils(options)
  const pool = new Pool({ connectionString: url })
  return {
    enqueue: async (n) => void (await utils.addJob(`job${n % names}`, { n })),
    async order(count) {
      for (const n of range(count))
        await inTransaction(pool, async (client) => {
          await client.query('insert into orders default values')
          await client.query('select from graphile_worker.add_job($1, $2::json)', ['job0', { n }])
        })
    },
  }
}

export const graphile_worker = { job: graphileJobs, subscriber: graphileJobs }

export const pg_boss = {
  async job({ url }) {
    const { PgBoss } = await import('pg-boss')
    const boss = await new PgBoss(url).start()
    await boss.createQueue('job0')
    return {
      enqueueMany: async (count) => void (await boss.insert('job0', entries(count))),
      drain: () => boss.stop(),
    }
  },
}

export const bullmq = {
  async job({ url, isWorker }) {
    const { Queue, Worker } = await import('bullmq')
    const options = { connection: { url } }
    if (isWorker) await new Worker('jobs', async () => mark(), options).waitUntilReady()
    const queue = new Queue('jobs', options)
    return { delay: async (n, delay) => void (await queue.add('job0', { n }, { delay })) }
  },
}
