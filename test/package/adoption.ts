/**
 * Checks the first job of an existing application and the template, on a server as hosting platforms provide it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { blocksOf } from '../repository/docs/page.ts'
import { startCollector } from '../support/collector.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { emptyProject, type Project, ROOT } from './project.ts'

async function post(url: string, body: object): Promise<Response> {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

/** Runs the first program of `docs/library/README.md`, with only the runtime package installed. */
export async function checkFirstJob(): Promise<void> {
  const page = readFileSync(join(ROOT, 'docs/library/README.md'), 'utf8')
  const { text = '' } = blocksOf(page).find((each) => each.text.includes('express()')) ?? {}
  assert.ok(text.trimEnd().split('\n').length <= 12, 'The first job has more than 12 lines.')
  const project = emptyProject()
  writeFileSync(join(project.folder, 'app.mts'), text)
  await project.run(`npm init -y && npm install '${ROOT}/holdfast-${VERSION}.tgz' express zod`)
  await using server = await startManagedPostgres()

  for (const NODE_ENV of ['development', 'production']) {
    const PORT = String(await freePorts(1))
    await using app = project.start('node app.mts', { DATABASE_URL: server.url, PORT, NODE_ENV })
    const email = `${NODE_ENV}@example.com`
    await eventually(async () =>
      assert.ok((await post(`http://localhost:${PORT}/users`, { email })).ok),
    )
    await app.waitFor(new RegExp(email))
  }
}

const order = async (at: number, orderId: string): Promise<void> => {
  const placed = await post(`http://localhost:${at}/orders`, {
    orderId,
    sku: 'mug',
    quantity: 1,
  })
  assert.ok(placed.ok, await placed.text())
  await eventually(async () =>
    assert.match(
      await (await fetch(`http://localhost:${at}/orders/${orderId}`)).text(),
      /confirmed/,
    ),
  )
}

/**
 * Gives the template's calls a minute. With deadlines of a few seconds, a new instance on a busy machine sheds part of
 * a burst and logs a warning, so a check for warnings would measure the machine's speed.
 */
function extendDeadlines({ folder }: Project): void {
  const path = join(folder, 'orders/checkout.ts')
  const extended = readFileSync(path, 'utf8')
    .replaceAll(/deadline: '\d+s'/g, `deadline: '60s'`)
    .replaceAll(/firstAttemptTimeout: '\d+s'/g, `firstAttemptTimeout: '30s'`)
  assert.match(extended, /deadline: '60s'/)
  writeFileSync(path, extended)
}

/** Deploys the template twice, with both instances busy, and stops each with SIGTERM. */
export async function checkDeployment(project: Project): Promise<void> {
  extendDeadlines(project)
  await using server = await startManagedPostgres()
  using collector = await startCollector()
  const port = await freePorts(3)
  await using payments = createServer((_request, response) =>
    response.setHeader('content-type', 'application/json').end('{"chargeId":"c1"}'),
  ).listen(port + 2, '127.0.0.1')
  await once(payments, 'listening')
  const deploy = async (at: number) => {
    const instance = project.start('npm start', {
      DATABASE_URL: server.url,
      PORT: String(at),
      NODE_ENV: 'production',
      OTEL_EXPORTER_OTLP_ENDPOINT: collector.origin,
      HOLDFAST_URL_PAYMENTS: `http://127.0.0.1:${port + 2}`,
    })
    await eventually(async () => assert.ok((await fetch(`http://localhost:${at}/readyz`)).ok))
    return instance
  }
  await using previous = await deploy(port)
  await order(port, 'first')
  await using next = await deploy(port + 1)
  await Promise.all(
    Array.from({ length: 40 }, (_, index) => order(port + (index % 2), `o${index}`)),
  )
  for (const instance of [previous, next]) {
    assert.equal(await instance.terminate(), 0)
    await instance.waitFor(/stopped/)
    assert.doesNotMatch(instance.output(), /"level":"(?:error|warn)"/)
  }
  assert.ok(collector.exports.some(({ body }) => body.includes('POST /orders')))
  assert.ok(collector.metricExports.some((body) => body.includes('holdfast.requests')))
}
