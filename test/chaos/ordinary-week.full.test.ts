/** The ordinary week of `test/week` on real processes and PostgreSQL, with each incident shortened to seconds. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'
import { test, type TestContext } from 'node:test'
import { startWorker } from 'holdfast'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { freePorts } from '../support/free-ports.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { Vendor } from '../week/vendor.ts'
import { Week } from '../week/week.ts'
import { eventually } from '../support/eventually.ts'

async function serveVendor(t: TestContext, vendor: Vendor): Promise<string> {
  const port = await freePorts(1)
  const server = createServer((request, response) => {
    const [, kind = '', item = ''] = request.url?.split('/') ?? []
    vendor.receive({ kind, item }).then(
      () => response.end(),
      (error: unknown) => response.writeHead(503).end(String(error)),
    )
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  t.after(() => {
    vendor.state = 'up'
    server.close().closeAllConnections()
  })
  return `http://127.0.0.1:${port}`
}

async function startInstance(
  t: TestContext,
  databaseUrl: string,
  vendorUrl: string,
  errors: string[],
) {
  const child = fork(new URL('../week/process.ts', import.meta.url), [vendorUrl], {
    execArgv: [...NODE_FLAGS],
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    env: {
      ...process.env,
      DATABASE_URL_OFFICE: databaseUrl,
      PORT: '0',
      HOLDFAST_LOG_OUTPUT: 'none',
    },
  })
  t.after(() => child.kill('SIGKILL'))
  createInterface(child.stdout ?? assert.fail()).on('line', (line) => errors.push(line))
  const exited = once(child, 'exit')
  const [origin] = await Promise.race([once(child, 'message'), exited])
  assert.ok(typeof origin === 'string', 'the instance did not start')
  return { child, exited, origin }
}

test('in an ordinary week, nothing runs twice, no tenant starves, and only the bad item remains', async (t) => {
  const postgres = await startPostgres()
  const db = openDatabase(connectPostgres({ url: postgres.url }), nodeWorld(httpNetwork()))
  t.after(async () => {
    await db.close()
    await postgres.stop()
  })
  const vendor = new Vendor()
  const vendorUrl = await serveVendor(t, vendor)
  const errors: string[] = []
  const start = () => startInstance(t, postgres.url, vendorUrl, errors)
  const instances = await Promise.all([start(), start()])
  await new Week({
    db,
    vendor,
    errors,
    async startWorker(declarations) {
      const worker = await startWorker({
        ...declarations,
        environment: { DATABASE_URL: postgres.url, HOLDFAST_LOG_OUTPUT: 'none' },
        onLog: (line) => void (line.level === 'error' && errors.push(JSON.stringify(line))),
      })
      t.after(() => worker.drain())
      return worker
    },
    durationsMs: { slowCall: 4_000, restart: 2_000, lock: 6_000, outage: 2_000, night: 0 },
    async submit(tenant, items) {
      const { isOk, text } = await eventually(async () => {
        const response = await fetch(`${instances[0].origin}/items`, {
          method: 'POST',
          headers: { 'content-type': 'application/json', 'x-api-key': tenant },
          body: JSON.stringify({ items }),
        })
        const answer = { isOk: response.ok, text: await response.text() }
        return response.status < 500 && answer
      })
      assert.ok(isOk, text)
    },
    async deploy(index) {
      instances[index]?.child.kill('SIGTERM')
      assert.deepEqual(await instances[index]?.exited, [0, null])
      instances[index] = await start()
    },
    restartDatabase: (during) => postgres.restart(during),
  }).run()
})
