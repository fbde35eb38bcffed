/** Runs the payouts example without a database server: as `npm start` does, and with `holdfast db run`. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { serve } from '@hono/node-server'
import { createVendor } from '../../examples/payouts/vendor.ts'
import manifest from '../../package.json' with { type: 'json' }
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'

test('the application has at most 250 lines', () => {
  const exclude = ['**/{vendor,*.sim,*.test}.ts']
  const files = globSync('examples/payouts/*.{ts,sql}', { exclude })
  const lines = files.flatMap((file) => readFileSync(file, 'utf8').trimEnd().split('\n'))

  assert.ok(files.length > 0 && lines.length <= 250, `It has ${lines.length} lines.`)
})

function start(t: TestContext, args: readonly string[], env: Record<string, string>) {
  const child = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    env: { ...COMPILE_CACHE, ...env },
  })
  const closed = once(child, 'close')
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  const stop = () => {
    child.kill()
    return closed
  }
  t.after(stop)
  return {
    stop,
    // On a busy machine, any background statement can time out while it waits for the only session.
    output: () => output.replaceAll(/.*"(?:job heartbeat|HF_DB_TIMEOUT)".*\n/g, ''),
  }
}

test('`npm start` pays once across a lost response and a kill', { timeout: 180_000 }, async (t) => {
  const demo = start(t, manifest.scripts.start.split(' ').slice(1), { PORT: '0' })
  await eventually(() => demo.output().includes('http'))
  const [origin, ...otherUrls] = demo.output().match(/http:\S+/g) ?? []
  const read = async () => Object(await (await fetch(`${origin}/demo`)).json())
  assert.deepEqual(otherUrls, [])
  for (const path of ['/', '/page.js', '/console/'])
    assert.equal((await fetch(origin + path)).status, 200, path)

  await fetch(`${origin}/demo/vendor/flaky`, { method: 'PUT' })
  // The demo's own traffic has smaller amounts. On a busy machine, a request can time out while it waits for the only
  // session, and may still have an effect, so each attempt has its own amount.
  let cents = 25_000
  await eventually(async () => {
    cents += 1
    const { status } = await fetch(`${origin}/demo/payouts`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ cents }),
    })
    return status === 202
  })
  const own = (items: { cents: number; iban: string; status?: string }[]) =>
    items.filter((item) => item.cents === cents)
  await eventually(async () => own((await read()).vendor.transfers).length > 0)
  await fetch(`${origin}/demo/worker`, { method: 'DELETE' })
  await eventually(async () => own((await read()).payouts)[0]?.status === 'paid')

  const { vendor } = await read()
  const [transfer, ...repeated] = own(vendor.transfers)
  assert.deepEqual(repeated, [])
  assert.ok(vendor.requests[transfer?.iban ?? ''] > 1)
  assert.deepEqual(await demo.stop(), [0, null])
})

test('`holdfast db run` serves an application and its worker', { timeout: 180_000 }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-payouts-'))
  const port = await freePorts(2)
  const [app, vendor] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`]
  const server = serve({ fetch: createVendor().fetch, hostname: '127.0.0.1', port: port + 1 })
  const args = [...manifest.scripts.holdfast.split(' ').slice(1), 'db', 'run']
  const program = start(t, [...args, 'examples/payouts/main.ts'], {
    HOLDFAST_DIR: directory,
    PORT: String(port),
    VENDOR_URL: vendor,
  })
  t.after(async () => {
    server.close()
    await rm(directory, { recursive: true })
  })
  await eventually(async () => (await fetch(app)).status === 401)
  const banner = program.output()
  const readLedger = async () => Object(await (await fetch(`${vendor}/ledger`)).json())
  const transfer = { iban: 'DE89', cents: 2_500 }
  const headers = { 'content-type': 'application/json', 'x-user': 'ada' }

  // These transactions overlap with each other and with the worker's.
  await Promise.all(
    ['a', 'a', 'b'].map((key) =>
      eventually(async () => {
        const { status } = await fetch(`${app}/payouts`, {
          method: 'POST',
          headers: { ...headers, 'idempotency-key': key },
          body: JSON.stringify(transfer),
        })
        // On a busy machine, a repetition is told that the first request is still running.
        return status !== 409 && [status]
      }).then(([status]) => assert.equal(status, 202)),
    ),
  )
  await eventually(async () => (await readLedger()).mails.length >= 2)

  assert.deepEqual((await readLedger()).transfers, [transfer, transfer])
  assert.match(await (await fetch(`${app}/account`, { headers })).text(), /"balance":995000/)
  assert.deepEqual(await program.stop(), [0, null])
  assert.equal(program.output(), banner)
})
