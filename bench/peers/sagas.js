/**
 * The peers of the `sagas` benchmark: durable workflow libraries on PostgreSQL. Each starts its workflows in the fastest
 * way that it offers, and neither waits for a polling interval.
 */
import postgres from 'postgres'
import { Pool } from 'undici'

const STEPS = ['a', 'b', 'c']

export const engines = {
  /** Workflows start directly in the process, which is faster than through a queue. */
  async dbos({ databaseUrl, endpointOrigin, poolSize }) {
    const { DBOS } = await import('@dbos-inc/dbos-sdk')
    const sql = postgres(databaseUrl, { max: poolSize, onnotice() {} })
    const insert = await registerDbosTransaction(
      sql,
      async (tx, id, step) => void (await tx`insert into effects values (${id}, ${step})`),
    )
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

  /** It has no transactional steps, so a local step is a single statement that a crash can repeat. */
  async openworkflow({ databaseUrl, endpointOrigin, poolSize }) {
    const { OpenWorkflow } = await import('openworkflow')
    const { BackendPostgres } = await import('openworkflow/postgres')
    await (await BackendPostgres.connect(databaseUrl)).stop()
    const transform = { column: { from: postgres.toCamel } }
    const sql = postgres(databaseUrl, { max: poolSize, transform })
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
    const insert = async (id, step) => void (await sql`insert into effects values (${id}, ${step})`)
    return {
      local: register('local', insert),
      calls: register('calls', createCaller(endpointOrigin)),
    }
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

function createCaller(origin) {
  const pool = new Pool(origin)
  return async (id, step) => {
    const { statusCode, body } = await pool.request({
      method: 'POST',
      path: '/provider/apply',
      headers: { 'content-type': 'application/json', 'idempotency-key': `${id}/${step}` },
      body: JSON.stringify({ id }),
    })
    if (statusCode !== 200) throw new Error(`The endpoint responded with ${statusCode}.`)
    return body.json()
  }
}
