/**
 * Job queues on PostgreSQL as carriers of events, each in its fastest documented setting that still
 * commits the job with the business row. The effect is written once by an inbox, as everywhere. BullMQ stands
 * on Redis and promises less: its job is added after the commit, so that a crash between the two loses it.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Client, Pool } from 'pg'

const SENDERS = 16
const ORDER = "insert into orders values ($1, 'ada', 500)"
const EFFECT = `with fresh as (
  insert into inbox values ($1) on conflict do nothing returning event_id)
  insert into shipments select event_id from fresh`

export const pipes = {
  async 'graphile-worker'({ source, target }, onEffect) {
    const { Logger, run, runMigrations } = await import('graphile-worker')
    const logger = new Logger(() => () => {})
    await runMigrations({ connectionString: source, logger })
    const effect = effects(target, onEffect)
    const worker = { localQueue: { size: 500 }, completeJobBatchDelay: 0 }
    await run({
      connectionString: source,
      noHandleSignals: true,
      logger,
      preset: { worker: { ...worker, concurrentJobs: SENDERS, maxPoolSize: SENDERS + 4 } },
      taskList: { placed: ({ orderId }) => effect(orderId) },
    })
    const senders = new Pool({ connectionString: source, max: SENDERS })
    const job = "select graphile_worker.add_job('placed', $1::json)"
    return {
      send: (orderId) =>
        together(senders, async (client) => {
          await client.query({ name: 'order', text: ORDER, values: [orderId] })
          await client.query({ name: 'job', text: job, values: [JSON.stringify({ orderId })] })
        }),
    }
  },

  async 'pg-boss'({ source, target }, onEffect) {
    const { PgBoss } = await import('pg-boss')
    const boss = new PgBoss({ connectionString: source, max: 20, useListenNotify: true })
    boss.on('error', (error) => console.error(error.message))
    await boss.start()
    await boss.createQueue('placed', { notify: true })
    const effect = effects(target, onEffect)
    const settings = {
      batchSize: 100,
      burstWhenBatchFull: true,
      pollingIntervalSeconds: 0.5,
      localConcurrency: 2,
    }
    await boss.work('placed', settings, (jobs) =>
      Promise.all(jobs.map(({ data }) => effect(data.orderId))),
    )
    const senders = new Pool({ connectionString: source, max: SENDERS })
    return {
      send: (orderId) =>
        together(senders, async (client) => {
          await client.query({ name: 'order', text: ORDER, values: [orderId] })
          const db = { executeSql: (text, values) => client.query(text, values) }
          await boss.send('placed', { orderId }, { db })
        }),
    }
  },

  async 'pg-transactional-outbox'({ source, target }, onEffect) {
    const outbox = await import('pg-transactional-outbox')
    const config = outboxConfig(source)
    const owner = new Client({ connectionString: source })
    await owner.connect()
    const { DatabaseSetup } = outbox
    const setup = outboxSetup(source, config)
    await owner.query(DatabaseSetup.dropAndCreateTable(setup))
    await owner.query(DatabaseSetup.createPollingFunction(setup))
    await owner.query(DatabaseSetup.setupPollingIndexes(setup))
    await owner.end()
    const effect = effects(target, onEffect)
    const silent = outbox.getDisabledLogger()
    const handle = async ({ payload }) => effect(payload.orderId)
    outbox.initializePollingMessageListener(config, { handle }, silent)
    const store = outbox.initializeMessageStorage(config, silent)
    const senders = new Pool({ connectionString: source, max: SENDERS })
    return {
      send: (orderId) =>
        together(senders, async (client) => {
          await client.query({ name: 'order', text: ORDER, values: [orderId] })
          await store(
            {
              ...OUTBOX_MESSAGE,
              id: orderId,
              aggregateId: orderId,
              payload: { orderId },
            },
            client,
          )
        }),
    }
  },

  async dbos({ source, target }, onEffect) {
    const { DBOS, DBOSClient } = await import('@dbos-inc/dbos-sdk')
    DBOS.setConfig({ name: 'bench', systemDatabaseUrl: source, logLevel: 'error' })
    const effect = effects(target, onEffect)
    DBOS.registerWorkflow((orderId) => effect(orderId), { name: 'placed' })
    await DBOS.launch()
    await DBOS.registerQueue('orders', { workerConcurrency: 100, minPollingIntervalMs: 10 })
    const client = await DBOSClient.create({ systemDatabaseUrl: source })
    const senders = new Pool({ connectionString: source, max: SENDERS })
    const job = { workflowName: 'placed', queueName: 'orders' }
    return {
      send: (orderId) =>
        together(senders, async (session) => {
          await session.query({ name: 'order', text: ORDER, values: [orderId] })
          await client.enqueueInTransaction(session, job, orderId)
        }),
    }
  },

  async bullmq({ source, target }, onEffect) {
    const { Queue, Worker } = await import('bullmq')
    const connection = { host: '127.0.0.1', port: await startRedis(), maxRetriesPerRequest: null }
    const queue = new Queue('placed', { connection, defaultJobOptions: { removeOnComplete: true } })
    const effect = effects(target, onEffect)
    const settings = { connection, concurrency: SENDERS }
    const worker = new Worker('placed', ({ data }) => effect(data.orderId), settings)
    worker.on('error', (error) => console.error(error.message))
    await worker.waitUntilReady()
    const senders = new Pool({ connectionString: source, max: SENDERS })
    return {
      async send(orderId) {
        await senders.query({ name: 'order', text: ORDER, values: [orderId] })
        await queue.add('placed', { orderId })
      },
    }
  },
}

const REDIS_MS_MAX = 10_000

/** A Redis that writes each command to the disk before it answers, as PostgreSQL does. Gives its port. */
async function startRedis() {
  const port = await freePort()
  const dir = mkdtempSync(join(tmpdir(), 'bench-redis-'))
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
  const settings = ['--port', String(port), '--bind', '127.0.0.1', '--dir', dir, ...durable]
  // The bench ends this process with a signal that it cannot hear: the shell sees the closed pipe instead.
  const script = 'redis-server "$@" & cat; kill $!; wait; rm -rf "$0"'
  const shell = spawn('sh', ['-c', script, dir, ...settings], {
    stdio: ['pipe', 'pipe', 'inherit'],
    detached: true,
  })
  await new Promise((resolve, reject) => {
    const late = () => reject(new Error('redis-server is not installed, or was not ready in 10 s'))
    const timer = setTimeout(late, REDIS_MS_MAX)
    shell.stdout.on('data', (text) => {
      if (!String(text).includes('eady to accept connections')) return
      clearTimeout(timer)
      resolve()
    })
    shell.once('exit', late)
  })
  return port
}

async function freePort() {
  const probe = createServer()
  await new Promise((resolve) => probe.listen(0, '127.0.0.1', resolve))
  const { port } = probe.address()
  await new Promise((resolve) => probe.close(resolve))
  return port
}

const OUTBOX_MESSAGE = { aggregateType: 'order', messageType: 'placed', concurrency: 'parallel' }

function outboxConfig(source) {
  const { hostname, port, username, password, pathname } = new URL(source)
  const where = {
    host: hostname,
    port: Number(port),
    user: username,
    password,
    database: pathname.slice(1),
    max: SENDERS + 4,
  }
  const settings = {
    dbSchema: 'public',
    dbTable: 'outbox',
    nextMessagesFunctionName: 'next_outbox',
    nextMessagesFunctionSchema: 'public',
    nextMessagesBatchSize: 50,
    nextMessagesPollingIntervalInMs: 10,
    // Its poller now and then locks the row that its handler is about to lock. The message then waits so long: 5 s by default.
    nextMessagesLockInMs: 100,
    // It stands still while others are measured, and would take that for a handler that hangs.
    messageProcessingTimeoutInMs: 600_000,
    enableMaxAttemptsProtection: false,
    enablePoisonousMessageProtection: false,
  }
  return { outboxOrInbox: 'outbox', dbListenerConfig: where, dbHandlerConfig: where, settings }
}

function outboxSetup(source, { settings }) {
  const { username, pathname } = new URL(source)
  return {
    outboxOrInbox: 'outbox',
    database: pathname.slice(1),
    schema: settings.dbSchema,
    table: settings.dbTable,
    listenerRole: username,
    handlerRole: username,
    nextMessagesName: settings.nextMessagesFunctionName,
    nextMessagesSchema: settings.nextMessagesFunctionSchema,
  }
}

function effects(target, onEffect) {
  const pool = new Pool({ connectionString: target, max: SENDERS })
  return async (orderId) => {
    const { rowCount } = await pool.query({ name: 'effect', text: EFFECT, values: [orderId] })
    if (rowCount > 0) onEffect(orderId)
  }
}

async function together(pool, work) {
  const client = await pool.connect()
  try {
    await client.query('begin')
    await work(client)
    await client.query('commit')
  } catch (error) {
    await client.query('rollback')
    throw error
  } finally {
    client.release()
  }
}
