/** The peers of `enqueue`, `drain` and `job-latency`. Each is a `Library` (see `../queue/library.ts`). */
import { Pool } from 'pg'
import { inTransaction } from '../method/transaction.ts'
import { TYPES, WORKER_POOL_SIZE } from '../queue/library.ts'

/** Writes a shipment once, however often its job runs. */
const SHIP_ONCE = `
  with fresh as (insert into inbox values ($1) on conflict do nothing returning event_id)
  insert into shipments
  select event_id from fresh`

/** The same with the statement of Holdfast's handler, in an ordinary transaction. */
async function shipInTransaction(client, orderId) {
  const run = (name, text) => client.query({ name, text, values: [orderId] })
  const { rowCount } = await run('inbox', 'insert into inbox values ($1) on conflict do nothing')
  if (rowCount === 1) await run('shipment', 'insert into shipments values ($1)')
}

const graphileWorker = {
  async startProducer({ directUrl }, direct) {
    const { runMigrations } = await import('graphile-worker')
    await runMigrations({ connectionString: directUrl })
    const addJob = 'select from graphile_worker.add_job($1, $2::json)'
    const addJobs = `
      select count(*)
      from graphile_worker.add_jobs(array(select json_populate_recordset(null::graphile_worker.job_spec, $1)))`
    return {
      isTransactional: true,
      enqueue: (client, type, payload) =>
        client.query({ name: 'job', text: addJob, values: [type, JSON.stringify(payload)] }),
      enqueueMany: (client, identifier, payloads) =>
        client.query(addJobs, [
          JSON.stringify(payloads.map((payload) => ({ identifier, payload }))),
        ]),
      hasUnfinished: () => hasRows(direct, 'select from graphile_worker._private_jobs'),
    }
  },

  /** The tuned settings are those of https://worker.graphile.org/docs/performance. */
  async startWorker(settings, onStarted) {
    process.env.NO_LOG_SUCCESS = '1'
    const { Logger, run } = await import('graphile-worker')
    const handle = createHandler(settings, onStarted)
    const options = {
      noHandleSignals: true,
      logger: new Logger(() => () => {}),
      taskList: Object.fromEntries(TYPES.map((type) => [type, handle])),
    }
    if (settings.usesDefaults) return run({ ...options, connectionString: settings.url })
    const pgPool = createPool(settings.url)
    if (settings.listenUrl) {
      // It has no option for this, and would otherwise poll.
      const [direct, connect] = [createPool(settings.listenUrl), pgPool.connect.bind(pgPool)]
      pgPool.connect = (callback) =>
        callback?.name === 'listenForChanges' ? direct.connect(callback) : connect(callback)
    }
    const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
    return run({
      ...options,
      pgPool,
      preset: { worker: { ...batching, concurrentJobs: WORKER_POOL_SIZE - 1 } },
    })
  },
}

const pgBoss = ({ notify = true, transactional = false }) => ({
  async startProducer({ directUrl, usesDefaults }, direct) {
    const { PgBoss } = await import('pg-boss')
    const boss = new PgBoss({ connectionString: directUrl, supervise: false, schedule: false })
    await boss.start()
    for (const type of TYPES) await boss.createQueue(type, usesDefaults ? {} : { notify })
    return {
      isTransactional: true,
      enqueue: (client, type, payload) => boss.send(type, payload, { db: toPgBossDb(client) }),
      enqueueMany: (client, type, payloads) =>
        boss.insert(
          type,
          payloads.map((data) => ({ data })),
          { db: toPgBossDb(client) },
        ),
      hasUnfinished: () => hasRows(direct, "select from pgboss.job where state <> 'completed'"),
      deleteFinished: () => direct.query("delete from pgboss.job where state = 'completed'"),
    }
  },

  async startWorker(settings, onStarted) {
    const { PgBoss } = await import('pg-boss')
    const handle = createHandler(settings, onStarted)
    if (settings.usesDefaults) {
      const boss = await new PgBoss(settings.url).start()
      for (const type of TYPES) await boss.work(type, ([{ data }]) => handle(data))
      return
    }
    const options = {
      connectionString: settings.url,
      max: WORKER_POOL_SIZE,
      idleTimeoutMillis: 0,
      schedule: false,
    }
    if (settings.listenUrl) {
      const direct = new PgBoss(settings.listenUrl).getDb()
      await direct.open()
      options.db = { ...toPgBossDb(createPool(settings.url)), listen: direct.listen.bind(direct) }
    }
    // Each type holds a connection for its transaction, and fetching needs further ones.
    if (transactional) options.max += TYPES.length
    const boss = new PgBoss({ ...options, useListenNotify: notify })
    await boss.start()
    const handleBatch = async (jobs, tx) => {
      if (!transactional) {
        await Promise.all(jobs.map(({ data }) => handle(data)))
        return
      }
      for (const { data } of jobs) onStarted(data)
      const orderIds = jobs.map(({ data }) => data.orderId)
      await tx.executeSql('insert into shipments select unnest($1::text[])', [orderIds])
    }
    for (const type of TYPES)
      await boss.work(
        type,
        { batchSize: 500, burstWhenBatchFull: true, transactional },
        handleBatch,
      )
  },
})

/** All types are named jobs in one queue. */
const bullmq = {
  async startProducer({ redisUrl, usesDefaults }) {
    const { Queue } = await import('bullmq')
    const queue = new Queue('jobs', {
      connection: { url: redisUrl },
      defaultJobOptions: usesDefaults ? {} : { removeOnComplete: true },
    })
    return {
      isTransactional: false,
      enqueue: (_client, type, payload) => queue.add(type, payload),
      enqueueMany: (_client, name, payloads) =>
        queue.addBulk(payloads.map((data) => ({ name, data }))),
      hasUnfinished: async () =>
        (await queue.getJobCountByTypes('waiting', 'active', 'failed')) > 0,
      deleteFinished: () => queue.clean(0, 0, 'completed'),
    }
  },

  async startWorker(settings, onStarted) {
    const { Worker } = await import('bullmq')
    const handle = createHandler(settings, onStarted)
    // A worker fills its slots with one round trip each. One worker is fastest locally, and many are with a delay.
    const workers = settings.isDelayed ? 25 : 1
    const options = {
      connection: { url: settings.redisUrl },
      ...(!settings.usesDefaults && { concurrency: 500 / workers }),
    }
    const start = () => new Worker('jobs', ({ data }) => handle(data), options).waitUntilReady()
    await Promise.all(Array.from({ length: workers }, start))
  },
}

export const libraries = {
  'graphile-worker': graphileWorker,
  'graphile-worker, transaction': graphileWorker,
  'pg-boss': pgBoss({}),
  'pg-boss, transaction': pgBoss({}),
  'pg-boss, polling': pgBoss({ notify: false }),
  'pg-boss, shared transactions': pgBoss({ transactional: true }),
  bullmq,
}

function createHandler({ subject, url, writesRow }, onStarted) {
  const pool = createPool(url)
  const ship = subject.endsWith(', transaction')
    ? (orderId) => inTransaction(pool, (client) => shipInTransaction(client, orderId))
    : (orderId) => pool.query({ name: 'ship', text: SHIP_ONCE, values: [orderId] })
  return async (payload) => {
    await onStarted(payload)
    if (writesRow) await ship(payload.orderId)
  }
}

function createPool(connectionString) {
  return new Pool({ connectionString, max: WORKER_POOL_SIZE, idleTimeoutMillis: 0 })
    .on('error', console.error)
    .on('connect', (client) => client.on('error', console.error))
}

function toPgBossDb(client) {
  return { executeSql: (text, values) => client.query(text, values) }
}

async function hasRows(pool, query) {
  return (await pool.query(`${query} limit 1`)).rowCount === 1
}
