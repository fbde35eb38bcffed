/**
 * The peers of the `workflows` benchmark: durable workflow libraries on PostgreSQL, and engines with a server of their
 * own. Each starts its workflows in the fastest way that it offers, and none waits for a polling interval.
 */
import { once } from 'node:events'
import { createServer } from 'node:http2'
import { fileURLToPath } from 'node:url'
import postgres from 'postgres-4'
import { Pool } from 'undici'

const STEPS = ['a', 'b', 'c']

/** Holdfast's SDK steps use the same client. */
export const clients = { http: createCaller }

export const engines = {
  /** Workflows start directly in the process, which is faster than through a queue. */
  async dbos({ databaseUrl, endpointOrigin, poolSize }) {
    const { DBOS } = await import('@dbos-inc/dbos-sdk')
    const sql = postgres(databaseUrl, { max: poolSize, onnotice() {} })
    const insert = await registerDbosTransaction(sql, async (tx, id, step) => {
      await tx`insert into effects values (${id}, ${step})`
    })
    const call = DBOS.registerStep(createCaller(endpointOrigin), { name: 'call' })
    const register = (name, runStep) => {
      const workflow = DBOS.registerWorkflow(
        async (id) => {
          for (const step of STEPS) await runStep(id, step)
        },
        { name },
      )
      return (id) => DBOS.withNextWorkflowID(id, () => workflow(id))
    }
    const engine = { local: register('local', insert), calls: register('calls', call) }
    DBOS.setConfig({
      name: 'bench',
      systemDatabaseUrl: databaseUrl,
      systemDatabasePoolSize: poolSize,
      runAdminServer: false,
      logLevel: 'error',
    })
    await DBOS.launch()
    return engine
  },

  async openworkflow({ databaseUrl, endpointOrigin, poolSize }) {
    const { OpenWorkflow } = await import('openworkflow')
    const { BackendPostgres } = await import('openworkflow/postgres')
    // OpenWorkflow supports only version 3 of Postgres.js.
    const { default: postgres3 } = await import('postgres')
    await (await BackendPostgres.connect(databaseUrl)).stop()
    const transform = { column: { from: postgres3.toCamel } }
    const sql = postgres3(databaseUrl, { max: poolSize, transform })
    const backend = BackendPostgres.fromPool(sql)
    const client = new OpenWorkflow({ backend })
    // `result()` polls once a second, so completions are observed at the backend.
    const onCompleted = new Map()
    const complete = backend.completeWorkflowRun.bind(backend)
    backend.completeWorkflowRun = async (params) => {
      const run = await complete(params)
      onCompleted.get(run.input.id)()
      return run
    }
    const register = (name, runStep) => {
      const workflow = client.defineWorkflow({ name }, async ({ input, step }) => {
        for (const each of STEPS) await step.run({ name: each }, () => runStep(input.id, each))
      })
      return async (id) => {
        const completed = new Promise((resolve) => onCompleted.set(id, resolve))
        await workflow.run({ id })
        // A started worker sleeps for 50 ms or more whenever it is full or finds nothing.
        const worker = client.newWorker({ concurrency: 1 })
        while ((await worker.tick()) === 0);
        await completed
        onCompleted.delete(id)
      }
    }
    return {
      local: register('local', createInserter(sql)),
      calls: register('calls', createCaller(endpointOrigin)),
    }
  },

  /** The server calls the service over HTTP/2, so a workflow runs without being suspended and replayed. */
  async restate({ databaseUrl, endpointOrigin, poolSize, serverPort }) {
    // By default the SDK logs the start and the end of every invocation.
    process.env.RESTATE_LOGGING = 'ERROR'
    const restate = await import('@restatedev/restate-sdk')
    const define = (name, runStep) =>
      restate.workflow({
        name,
        handlers: {
          async run(context) {
            for (const step of STEPS) await context.run(step, () => runStep(context.key, step))
          },
        },
      })
    const services = [
      define('local', createInserter(postgres(databaseUrl, { max: poolSize }))),
      define('calls', createCaller(endpointOrigin)),
    ]
    const server = createServer(restate.createEndpointHandler({ services }))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const uri = `http://127.0.0.1:${server.address().port}`
    await postJson(new Pool(`http://127.0.0.1:${serverPort + 1}`), '/deployments', { uri })
    // One request starts a workflow and waits for it. The SDK's client would take two, with the slower `fetch`.
    const ingress = new Pool(`http://127.0.0.1:${serverPort}`)
    const run = (name) => (id) => postJson(ingress, `/${name}/${id}/run`, {})
    return { local: run('local'), calls: run('calls') }
  },

  /** Workflows and activities start eagerly, which saves a trip through the task queue for each. */
  async temporal({ databaseUrl, endpointOrigin, poolSize, serverPort }) {
    const { Client } = await import('@temporalio/client')
    const { DefaultLogger, NativeConnection, Runtime, Worker } = await import('@temporalio/worker')
    Runtime.install({ logger: new DefaultLogger('ERROR'), shutdownSignals: [] })
    const connection = await NativeConnection.connect({ address: `127.0.0.1:${serverPort}` })
    const taskQueue = 'bench'
    const worker = await Worker.create({
      connection,
      taskQueue,
      workflowsPath: fileURLToPath(new URL('./temporal-workflows.js', import.meta.url)),
      activities: {
        insert: createInserter(postgres(databaseUrl, { max: poolSize })),
        call: createCaller(endpointOrigin),
      },
    })
    void worker.run()
    const { workflow } = new Client({ connection })
    const run = (name) => (id) =>
      workflow.execute(name, { taskQueue, workflowId: id, args: [id], requestEagerStart: true })
    return { local: run('local'), calls: run('calls') }
  },
}

/**
 * Runs `work` as a transaction of a DBOS data source. The data source packages that were available did not load with
 * this version of the SDK, so this is a minimal one on its public interface. It uses prepared statements, and omits
 * the optional deletion of its checkpoints.
 */
async function registerDbosTransaction(sql, work) {
  const { DBOS } = await import('@dbos-inc/dbos-sdk')
  const sources = await import('@dbos-inc/dbos-sdk/datasource')
  sources.registerDataSource({
    name: 'app',
    initialize: () => sql.begin((tx) => sources.migrateDataSourcePG((text) => tx.unsafe(text))),
    destroy: () => sql.end(),
    async invokeTransactionFunction(_config, _target, run, ...args) {
      const { workflowID, stepID } = DBOS
      const [recorded] = await sql`select output, error from dbos.transaction_completion
        where workflow_id = ${workflowID} and function_num = ${stepID}`
      if (recorded !== undefined) return sources.replayRecordedStep(recorded)
      return sql.begin(async (tx) => {
        await run(tx, ...args)
        await tx`insert into dbos.transaction_completion (workflow_id, function_num)
          values (${workflowID}, ${stepID})`
        await sources.assertStillOwnsWorkflow(workflowID)
      })
    },
  })
  return sources.registerTransaction('app', work, { name: 'transaction' })
}

/** The local step of an engine without transactional steps: a single statement, which a crash can repeat. */
function createInserter(sql) {
  return async (id, step) => {
    await sql`insert into effects values (${id}, ${step})`
  }
}

function createCaller(origin) {
  const pool = new Pool(origin)
  return (id, step) =>
    postJson(pool, '/provider/apply', { id }, { 'idempotency-key': `${id}/${step}` })
}

async function postJson(pool, path, input, headers = {}) {
  const { statusCode, body } = await pool.request({
    method: 'POST',
    path,
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(input),
  })
  const text = await body.text()
  if (statusCode >= 300) throw new Error(`POST ${path} responded with ${statusCode}: ${text}`)
  return text === '' ? undefined : JSON.parse(text)
}
