/**
 * `holdfast dev` reports network access inside a transaction, and nothing else. The test uses a real
 * PostgreSQL server so that the driver's own traffic goes over sockets too.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposableSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { curl } from '../../support/outside-clients.ts'
import { markedLine } from '../sim/failing-handlers/lines.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'

const IN_TRANSACTION = [
  'fetches',
  'fetchesWithoutAwait',
  'usesHttp',
  'opensSocket',
  'writesToSocket',
]

interface Line {
  readonly ready?: true
  readonly type?: string
  readonly networkInTransaction?: { readonly operation: string; readonly line: string }
}

test('holdfast dev reports each use of the network in a transaction once, with its line', async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'holdfast-network-'))
  const first = await freePorts(5)
  const port = first + 3
  const remote = createServer((_, response) => response.end()).listen(port, '127.0.0.1')
  t.after(() => remote.close().closeAllConnections())
  const env = {
    ...process.env,
    NODE_ENV: 'development',
    PORT: String(first),
    HOLDFAST_INTERNAL_PORT_REPORTS: String(first + 4),
    HOLDFAST_ACCESS: 'audit',
    HOLDFAST_DIR: directory.path,
    DATABASE_URL: await freshPostgresUrl(),
  }
  const args = ['src/cli/main.ts', 'dev', '--no-watch', 'test/dev/sim/failing-handlers', '--json']
  const dev = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.after(() => dev.kill('SIGKILL'))
  const closed = once(dev, 'close')
  const ready = Promise.withResolvers<void>()
  const consumed = Promise.withResolvers<void>()
  const reports: string[] = []
  createInterface(dev.stdout).on('line', (text) => {
    const { ready: isReady, type, networkInTransaction: access } = JSON.parse(text) as Line
    if (isReady === true) ready.resolve()
    if (type === 'event.consumed') consumed.resolve()
    if (access !== undefined) reports.push(`${access.operation} ${access.line}`)
  })
  await Promise.race([ready.promise, closed])

  // `holdfast dev` uses mutual TLS, with certificates that it has created.
  const pem = join(directory.path, 'certs', 'reports.pem')
  const request = {
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ n: 1, port }),
  }
  const post = async (path: string) =>
    curl(`https://127.0.0.1:${first + 4}`, { ...request, path }, { certFile: pem, keyFile: pem })

  // This calls another service, which can miss the deadline of a second on a busy machine.
  await eventually(async () => assert.equal(await post('/reports/reactsToFailure'), 200))
  // `insert` sends SQL and an event.
  const others = ['insert', 'fetchesInPrepare']
  for (const operation of [...others, ...IN_TRANSACTION, ...IN_TRANSACTION]) {
    assert.equal(await post(`/reports/${operation}`), 200, operation)
  }
  await Promise.race([consumed.promise, closed])
  dev.kill('SIGTERM')
  await closed

  assert.deepEqual(
    reports,
    IN_TRANSACTION.map((name) => `reports.${name} ${markedLine(name)}`),
  )
})
