/** Runs the command of `npm run payouts`, and with it `holdfast db run`. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }
import { eventually } from '../support/eventually.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'
import { linkTemplate } from '../support/pglite-template.ts'

test('the application has at most 250 lines', () => {
  const exclude = ['**/{vendor,start,*.sim,*.test}.ts']
  const files = globSync('examples/payouts/*.{ts,sql}', { exclude })
  const lines = files.flatMap((file) => readFileSync(file, 'utf8').trimEnd().split('\n'))

  assert.ok(files.length > 0 && lines.length <= 250, `It has ${lines.length} lines.`)
})

test('one command serves payouts without a database server', { timeout: 180_000 }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-payouts-'))
  await linkTemplate(directory)
  const args = manifest.scripts.payouts.split(' ').slice(1)
  const child = spawn(process.execPath, [...NODE_FLAGS, ...args], {
    env: { ...COMPILE_CACHE, HOLDFAST_DIR: directory, PORT: '0', VENDOR_PORT: '0' },
  })
  const closed = once(child, 'close')
  t.after(async () => {
    child.kill()
    await closed
    await rm(directory, { recursive: true })
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  await eventually(() => output.includes('/mode/down') || child.exitCode !== null)
  assert.equal(child.exitCode, null, output)
  const banner = output
  const [app, vendor] = banner.match(/http:\/\/[\d.]+:\d+/g) ?? []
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
  child.kill()
  assert.deepEqual(await closed, [0, null])
  // On a busy machine, any background statement can time out while it waits for the only session.
  assert.equal(output.replaceAll(/.*"(?:job heartbeat|HF_DB_TIMEOUT)".*\n/g, ''), banner)
})
