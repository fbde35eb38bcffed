/**
 * Goal: stand-ins are there as long as somebody may call them, and no longer. Method: real ones, that say of
 * themselves whether they are a group of processes of their own: Ctrl-C goes to the whole group of a terminal.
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
  const answer = Number(group) === process.pid ? 'alone' : 'with its parent'
  createServer((_, response) => response.end(answer)).listen(Number(process.env.PORT), process.env.HOST)`

suite('stand-ins', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-stand-ins-'))
  const program = join(folder, 'bank.mjs')
  const { execArgv } = process
  const stub = pathToFileURL(program)
  const [bank, post] = ['bank', 'post'].map((name) => external(contract(name, {}), { stub }))

  before(() => {
    writeFileSync(program, PROGRAM)
    // A stand-in is given the flags of its parent, and is no test.
    process.execArgv = ['--conditions=holdfast-src']
  })

  after(() => {
    process.execArgv = execArgv
    rmSync(folder, { recursive: true })
  })

  test('Ctrl-C does not reach them: they answer until everything is drained', async () => {
    assert.ok(bank)
    const shop = system('shop', { services: [], external: [bank] })
    const config = readConfig({ PORT: String(await freePorts(2)) }, shop)

    const standIns = await startStubs(shop, config, () => {})

    try {
      assert.equal(await answerOf(standIns.variables['HOLDFAST_URL_BANK'] ?? ''), 'alone')
    } finally {
      standIns.stop()
    }
  })

  test('one that closes its server when it is told to has ended, though we live on', async () => {
    const polite = join(folder, 'polite.mjs')
    writeFileSync(
      polite,
      `import { createServer } from 'node:http'
      const server = createServer((_, response) => response.end(String(process.pid)))
      server.keepAliveTimeout = 1
      server.listen(Number(process.env.PORT), process.env.HOST)
      process.once('SIGTERM', () => server.close())`,
    )
    const teller = external(contract('teller', {}), { stub: pathToFileURL(polite) })
    const shop = system('shop', { services: [], external: [teller] })
    const config = readConfig({ PORT: String(await freePorts(2)) }, shop)
    const standIns = await startStubs(shop, config, () => {})
    const id = Number(await answerOf(standIns.variables['HOLDFAST_URL_TELLER'] ?? ''))

    standIns.stop()

    assert.ok(await isGone(id))
  })

  test('none is started if the port of one is taken: nobody would end the others', async () => {
    assert.ok(bank && post)
    const shop = system('shop', { services: [], external: [bank, post] })
    const first = await freePorts(3)
    const taken = createServer().listen(first + 2, '127.0.0.1')
    const facts: TelemetryEvent[] = []

    const started = startStubs(shop, readConfig({ PORT: String(first) }, shop), (fact) =>
      facts.push(fact),
    )

    await assert.rejects(started, { code: 'HF_PORT_IN_USE' })
    assert.deepEqual(facts, [])
    taken.close()
  })
})

async function isGone(id: number): Promise<boolean> {
  for (let tries = 0; tries < 100; tries += 1) {
    try {
      process.kill(id, 0)
    } catch {
      return true
    }
    // oxlint-disable-next-line no-await-in-loop -- asked until it is so.
    await pause(100)
  }
  return false
}

async function answerOf(url: string): Promise<string> {
  for (let tries = 0; tries < 600; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- asked until it is there.
    const answer = await fetch(url).catch(() => undefined)
    if (answer !== undefined) return answer.text()
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await pause(100)
  }
  return 'nothing'
}
