/**
 * Tests that stub processes run as long as services may call them, and no longer.
 *
 * A terminal sends Ctrl-C to its whole process group, so the stub in these tests reports whether it
 * has its own group.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { readConfig } from '../../packages/holdfast/src/host/index.ts'
import { contract, external, system } from '../../packages/holdfast/src/model/index.ts'
import type { TelemetryEvent } from '../../packages/holdfast/src/telemetry/index.ts'
import { startStubs } from '../../packages/dev/src/cli/dev/stubs.ts'
import { freePorts } from '../support/free-ports.ts'

const PROGRAM = `
  import { execFileSync } from 'node:child_process'
  import { createServer } from 'node:http'
  const group = execFileSync('ps', ['-o', 'pgid=', '-p', String(process.pid)])
  const body = Number(group) === process.pid ? 'alone' : 'with its parent'
  createServer((_, response) => response.end(body)).listen(Number(process.env.PORT), process.env.HOST)`

suite('stubs', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-stubs-'))
  const program = join(folder, 'bank.mjs')
  const { execArgv } = process
  const stub = pathToFileURL(program)
  const [bank, post] = ['bank', 'post'].map((name) => external(contract(name, {}), { stub }))

  before(() => {
    writeFileSync(program, PROGRAM)
    // A stub inherits its parent's flags, which must not include the test runner's.
    process.execArgv = ['--conditions=holdfast-src']
  })

  after(() => {
    process.execArgv = execArgv
    rmSync(folder, { recursive: true })
  })

  test('a stub has its own process group, so it survives Ctrl-C while the services drain', async () => {
    assert.ok(bank)
    const shop = system('shop', { services: [], external: [bank] })
    const config = readConfig({ PORT: String(await freePorts(2)) }, shop)

    const stubs = await startStubs(shop, config, () => {})

    try {
      assert.equal(await fetchText(stubs.variables['HOLDFAST_URL_BANK'] ?? ''), 'alone')
    } finally {
      stubs.stop()
    }
  })

  test('a stub that closes its server on SIGTERM exits while its parent keeps running', async () => {
    const graceful = join(folder, 'graceful.mjs')
    writeFileSync(
      graceful,
      `import { createServer } from 'node:http'
      const server = createServer((_, response) => response.end(String(process.pid)))
      server.keepAliveTimeout = 1
      server.listen(Number(process.env.PORT), process.env.HOST)
      process.once('SIGTERM', () => server.close())`,
    )
    const teller = external(contract('teller', {}), { stub: pathToFileURL(graceful) })
    const shop = system('shop', { services: [], external: [teller] })
    const config = readConfig({ PORT: String(await freePorts(2)) }, shop)
    const stubs = await startStubs(shop, config, () => {})
    const id = Number(await fetchText(stubs.variables['HOLDFAST_URL_TELLER'] ?? ''))

    stubs.stop()

    assert.ok(await waitForExit(id))
  })

  test('no stub is started if the port of any stub is in use', async () => {
    assert.ok(bank && post)
    const shop = system('shop', { services: [], external: [bank, post] })
    const first = await freePorts(3)
    const taken = createServer().listen(first + 2, '127.0.0.1')
    const events: TelemetryEvent[] = []

    const started = startStubs(shop, readConfig({ PORT: String(first) }, shop), (event) =>
      events.push(event),
    )

    await assert.rejects(started, { code: 'HF_PORT_IN_USE' })
    assert.deepEqual(events, [])
    taken.close()
  })
})

async function waitForExit(id: number): Promise<boolean> {
  for (let tries = 0; tries < 100; tries += 1) {
    try {
      process.kill(id, 0)
    } catch {
      return true
    }
    // oxlint-disable-next-line no-await-in-loop -- polling.
    await pause(100)
  }
  return false
}

async function fetchText(url: string): Promise<string> {
  for (let tries = 0; tries < 600; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- polling.
    const response = await fetch(url).catch(() => undefined)
    if (response !== undefined) return response.text()
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await pause(100)
  }
  return 'nothing'
}
