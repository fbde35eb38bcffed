/**
 * Checks the application that `npm run create` writes by default: its scripts, its logins and its shutdown.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { DatabaseClient } from '../../packages/create-holdfast/src/manifest.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { type Project, scaffold } from './project.ts'
import { assertNothingOfOursIsFetched } from './templates.ts'

/** Creates the application and uses each of its scripts. The plain SQL one starts from the machine's own Node.js. */
export async function checkApplication(db: DatabaseClient): Promise<void> {
  const project = await scaffold('app', db)
  assertNothingOfOursIsFetched(project)

  // It checks the types, runs the tests, and fails if the sweep finds anything or leaves anything unchecked.
  const output = await project.run('npm run ci -- -- --workers 1')
  assert.match(output, /\bpass 3\b/)
  assert.match(output, /No finding in \d+ of \d+ disturbances of 2 flows/)

  await checkDevelopment(project)
  await checkProduction(project)
}

async function openConsole(port: number, password: string): Promise<number> {
  const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` }
  return (await fetch(`http://127.0.0.1:${port}/console`, { headers })).status
}

async function placeOrder(port: number, token: string): Promise<number> {
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': 'application/json',
    'idempotency-key': '1',
  }
  const request = { method: 'POST', headers, body: '{"product":"mug"}' }
  return (await fetch(`http://127.0.0.1:${port}/orders`, request)).status
}

/** Follows what `npm run dev` prints. */
async function checkDevelopment(project: Project): Promise<void> {
  const port = await freePorts(1)
  await using dev = project.start('npm run dev', { PORT: String(port), DATABASE_URL: '' })
  const [, curl = ''] = await dev.waitFor(/(curl .*)[^]*Press Ctrl-C/)

  assert.equal(await project.run(curl), await project.run(curl))
  await dev.waitFor(/Fake vendor: \/mails/)
  assert.equal(dev.output().match(/Fake vendor: \/charges/g)?.length, 1)
  assert.deepEqual([await openConsole(port, 'dev'), await openConsole(port, 'other')], [200, 401])
}

async function checkProduction(project: Project): Promise<void> {
  await using server = await startManagedPostgres()
  const port = await freePorts(2)
  const calls: unknown[] = []
  await using vendor = createServer((request, response) => {
    calls.push(request.url)
    response.end()
  }).listen(port + 1, '127.0.0.1')
  await once(vendor, 'listening')
  // `pg` uses TLS only if the URL asks for it. This server has a self-signed certificate.
  const variables = { DATABASE_URL: `${server.url}?sslmode=no-verify`, PORT: String(port) }

  // Nothing is open by default, even if NODE_ENV has been forgotten.
  await using closed = project.start('npm start', variables)
  await closed.waitFor(/Listening/)
  for (const secret of ['', 'dev', 'undefined'])
    assert.deepEqual([await placeOrder(port, secret), await openConsole(port, secret)], [401, 401])
  assert.equal(await closed.terminate(), 0)

  await using configured = project.start('npm start', {
    ...variables,
    NODE_ENV: 'production',
    VENDOR_URL: `http://127.0.0.1:${port + 1}`,
    API_TOKEN: 'token',
    CONSOLE_PASSWORD: 'password',
  })
  await configured.waitFor(/Listening/)
  assert.equal(await placeOrder(port, 'token'), 202)
  assert.equal(await openConsole(port, 'password'), 200)
  await eventually(async () => assert.deepEqual(calls, ['/charges', '/mails']))
  assert.equal(await configured.terminate(), 0)
  await configured.waitFor(/stopped/)
}
