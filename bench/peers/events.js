/**
 * The peers of `events` and `jobs`: PostgreSQL job queues and outbox libraries. Each uses its fastest documented
 * settings that still commit the job together with the order. An inbox table deduplicates deliveries.
 */
import { Client, Pool } from 'pg'
import { inTransaction } from '../method/transaction.ts'

const PRODUCERS = 16
const ORDER = "insert into orders values ($1, 'ada', 500)"
const CONSUME = `with fresh as (
  insert into inbox values ($1) on conflict do nothing returning event_id)
  insert into shipments select event_id from fresh`

export const pipelines = {
  async 'graphile-worker'({ source, target }, onConsumed) {
    const { Logger, run, runMigrations } = await import('graphile-worker')
    const logger = new Logger(() => () => {})
    await runMigrations({ connectionString: source, logger })
    const consume = createConsumer(target, onConsumed)
    const worker = { localQueue: { size: 500 }, completeJobBatchDelay: 0 }
    await run({
      connectionString: source,
      noHandleSignals: true,
      logger,
      preset: { worker: { ...worker, concurrentJobs: PRODUCERS, maxPoolSize: PRODUCERS + 4 } },
      taskList: { placed: ({ orderId }) => consume(orderId) },
    })
    const producers = new Pool({ connectionString: source, max: PRODUCERS })
    const job = "select graphile_worker.add_job('placed', $1::json)"
    return {
      send: (orderId) =>
        inTransaction(producers, async (client) => {
          await client.query({ name: 'order', text: ORDER, values: [orderId] })
          await client.query({ name: 'job', text: job, values: [JSON.stringify({ orderId })] })
        }),
    }
  },

  async 'pg-boss'({ source, target }, onConsumed) {
    const { PgBoss } = await import('pg-boss')
    const boss = new PgBoss({ connectionString: source, max: 20, useListenNotify: true })
    boss.on('error', (error) => console.error(error.message))
    await boss.start()
    await boss.createQueue('placed', { notify: true })
    const consume = createConsumer(target, onConsumed)
    const settings = {
      batchSize: 100,
      burstWhenBatchFull: true,
      pollingIntervalSeconds: 0.5,
      localConcurrency: 2,
    }
    await boss.work('placed', settings, (jobs) =>
      Promise.all(jobs.map(({ data }) => consume(data.orderId))),
    )
    const producers = new Pool({ connectionString: source, max: PRODUCERS })
    return {
      send: (orderId) =>
        inTransaction(producers, async (client) => {
          await client.query({ name: 'order', text: ORDER, values: [orderId] })
          const db = { executeSql: (text, values) => client.query(text, values) }
          await boss.send('placed', { orderId }, { db })
        }),
    }
  },

  async 'pg-transactional-outbox'({ source, target }, onConsumed) {
    const outbox = await import('pg-transactional-outbox')
    const config = outboxConfig(source)
    const admin = new Client({ connectionString: source })
    await admin.connect()
    const { DatabaseSetup } = outbox
    const setup = outboxSetup(source, config)
    await admin.query(DatabaseSetup.dropAndCreateTable(setup))
    await admin.query(DatabaseSetup.createPollingFunction(setup))
    await admin.query(DatabaseSetup.setupPollingIndexes(setup))
    await admin.end()
    const consume = createConsumer(target, onConsumed)
    const silent = outbox.getDisabledLogger()
    const handle = async ({ payload }) => consume(payload.orderId)
    outbox.initializePollingMessageListener(config, { handle }, silent)
    const store = outbox.initializeMessageStorage(config, silent)
    const producers = new Pool({ connectionString: source, max: PRODUCERS })
    return {
      send: (orderId) =>
        inTransaction(producers, async (client) => {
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

  async dbos({ source, target }, onConsumed) {
    const { DBOS, DBOSClient } = await import('@dbos-inc/dbos-sdk')
    DBOS.setConfig({ name: 'bench', systemDatabaseUrl: source, logLevel: 'error' })
    const consume = createConsumer(target, onConsumed)
    DBOS.registerWorkflow((orderId) => consume(orderId), { name: 'placed' })
    await DBOS.launch()
    await DBOS.registerQueue('orders', { workerConcurrency: 100, minPollingIntervalMs: 10 })
    const client = await DBOSClient.create({ systemDatabaseUrl: source })
    const producers = new Pool({ connectionString: source, max: PRODUCERS })
    const job = { workflowName: 'placed', queueName: 'orders' }
    return {
      send: (orderId) =>
        inTransaction(producers, async (connection) => {
          await connection.query({ name: 'order', text: ORDER, values: [orderId] })
          await client.enqueueInTransaction(connection, job, orderId)
        }),
    }
  },
}

const OUTBOX_MESSAGE = { aggregateType: 'order', messageType: 'placed', concurrency: 'parallel' }

function outboxConfig(source) {
  const { hostname, port, username, password, pathname } = new URL(source)
  const connection = {
    host: hostname,
    port: Number(port),
    user: username,
    password,
    database: pathname.slice(1),
    max: PRODUCERS + 4,
  }
  const settings = {
    dbSchema: 'public',
    dbTable: 'outbox',
    nextMessagesFunctionName: 'next_outbox',
    nextMessagesFunctionSchema: 'public',
    nextMessagesBatchSize: 50,
    nextMessagesPollingIntervalInMs: 10,
    // The poller sometimes locks the row that the handler needs, which delays the message by this long (default 5 s).
    nextMessagesLockInMs: 100,
    // The process is suspended between samples, which must not count as a handler timeout.
    messageProcessingTimeoutInMs: 600_000,
    // Such a lock conflict counts as an attempt, and by default a message is abandoned after five.
    maxAttempts: 10_000,
    enableMaxAttemptsProtection: false,
    enablePoisonousMessageProtection: false,
  }
  return {
    outboxOrInbox: 'outbox',
    dbListenerConfig: connection,
    dbHandlerConfig: connection,
    settings,
  }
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

function createConsumer(target, onConsumed) {
  const pool = new Pool({ connectionString: target, max: PRODUCERS })
  return async (orderId) => {
    const { rowCount } = await pool.query({ name: 'consume', text: CONSUME, values: [orderId] })
    if (rowCount > 0) onConsumed(orderId)
  }
}
