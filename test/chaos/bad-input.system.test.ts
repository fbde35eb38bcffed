/**
 * Tests user mistakes against the real CLI and over real HTTP.
 *
 * Each mistake must produce a clear error that names the limit and the fix, without a stack trace.
 * No data may be lost, and the process must keep running where possible.
 */
import assert from 'node:assert/strict'
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { runCli, spawnCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'
import { staffToken } from '../support/market-tokens.ts'
import { Market, marketFolder } from './market-process.ts'

/** Asserts that the text contains the given parts and no stack trace. */
function assertClear(text: string, ...parts: readonly (string | RegExp)[]): void {
  for (const part of parts) assert.match(text, typeof part === 'string' ? new RegExp(part) : part)
  assert.doesNotMatch(text, /^\s+at .*:\d+:\d+/m)
}

suite('over HTTP', () => {
  let market: Market

  before(async () => {
    market = await Market.open({ DATABASE_URL: await freshPostgresUrl() })
    market.start()
    await market.ready()
  })
  after(async () => {
    try {
      // Invalid requests must not prevent a graceful shutdown.
      assert.equal(await market.stop(), 0, market.output())
    } finally {
      await market.close()
    }
  })

  const order = { sku: 'apple', quantity: 2 }
  const json = { 'content-type': 'application/json' }
  let keys = 0
  const post = async (
    body: string,
    headers: Readonly<Record<string, string>> = {
      ...json,
      'idempotency-key': `bad-${(keys += 1)}`,
    },
    path = '/orders',
  ): Promise<{ readonly status: number; readonly type: string | null; readonly text: string }> => {
    const response = await fetch(new URL(path, market.origin), {
      method: 'POST',
      headers: { authorization: `Bearer ${staffToken()}`, ...headers },
      body,
    })
    return {
      status: response.status,
      type: response.headers.get('content-type'),
      text: await response.text(),
    }
  }

  const mistakes: readonly [
    name: string,
    status: number,
    code: RegExp,
    send: () => ReturnType<typeof post>,
  ][] = [
    ['malformed JSON', 400, /HF_REQUEST_MALFORMED/, async () => post('{"sku":')],
    ['an empty body', 400, /HF_/, async () => post('')],
    [
      '10 MB',
      413,
      /HF_BODY_TOO_LARGE/,
      async () => post(JSON.stringify({ sku: 'a'.repeat(10_000_000) })),
    ],
    [
      '1,000-deep JSON',
      400,
      /HF_REQUEST_MALFORMED|HF_INPUT_INVALID/,
      async () => post('['.repeat(1_000) + ']'.repeat(1_000)),
    ],
    [
      'wrong types',
      400,
      /HF_INPUT_INVALID.*quantity/s,
      async () => post('{"sku":"apple","quantity":"two"}'),
    ],
    [
      'a missing key',
      400,
      /HF_IDEMPOTENCY_KEY_MISSING/,
      async () => post(JSON.stringify(order), json),
    ],
    ['an unknown operation', 404, /HF_OPERATION_UNKNOWN/, async () => post('{}', json, '/nothing')],
    [
      'a text body',
      400,
      /HF_REQUEST_MALFORMED/,
      async () => post('hello', { 'content-type': 'text/plain', 'idempotency-key': 'text' }),
    ],
  ]
  for (const [name, status, code, send] of mistakes) {
    test(`${name} gets a problem details response, and the market stays up`, async () => {
      const response = await send()
      assert.equal(response.status, status, response.text)
      assert.equal(response.type, 'application/problem+json')
      assertClear(response.text, code)
      assert.equal((await fetch(new URL('/livez', market.origin))).status, 200)
    })
  }

  test('reusing an idempotency key with a different input is rejected and does not affect the first order', async () => {
    const headers = { ...json, 'idempotency-key': 'reused' }
    const first = await post(JSON.stringify(order), headers)
    const other = await post(JSON.stringify({ ...order, quantity: 3 }), headers)
    const again = await post(JSON.stringify(order), headers)

    assert.equal(first.status, 202)
    assert.equal(other.status, 422)
    assertClear(other.text, 'HF_IDEMPOTENCY_KEY_MISMATCH')
    assert.equal(again.text, first.text, 'replayed byte for byte')
  })

  test('the response to an unsupported method lists the allowed method', async () => {
    const response = await fetch(new URL('/orders', market.origin), { method: 'DELETE' })
    assert.equal(response.status, 405)
    assert.equal(response.headers.get('allow'), 'POST, OPTIONS')
  })
})

suite('on the command line', () => {
  let directory: string
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-bad-'))
  })
  after(async () => rm(directory, { recursive: true, force: true }))

  const environment = (): Record<string, string> => ({
    HOLDFAST_DIR: join(directory, 'data'),
    PORT: '0',
  })

  test('an unknown command or option is reported, with exit code 2', async () => {
    for (const args of [['fly'], ['dev', '--fast'], ['sim', marketFolder, '--seeds', 'many']]) {
      const { code, errors } = await (args[0] === 'sim' ? spawnCli : runCli)(args)
      assert.equal(code, 2, errors)
      assertClear(errors, /fly|--fast|--seeds/)
    }
  })

  test('a folder without a system is reported', async () => {
    const { code, errors } = await spawnCli(['dev', directory])
    assert.equal(code, 2)
    assertClear(errors, 'HF_SYSTEM_NOT_FOUND', 'system.ts')
  })

  test('all invalid environment variables are reported together, without passwords', async () => {
    const invalid = {
      ...environment(),
      PORT: 'eighty',
      DATABASE_URL: 'mysql://me:hunter2@localhost/x',
    }
    const { code, errors } = await spawnCli(['dev', marketFolder], invalid)
    assert.equal(code, 3)
    assertClear(errors, 'HF_CONFIG_INVALID', 'PORT', 'DATABASE_URL')
    assert.doesNotMatch(errors, /hunter2/)
  })

  test('an unreachable database is reported without its password', async () => {
    const unreachable = { ...environment(), DATABASE_URL: 'postgres://me:hunter2@127.0.0.1:1/shop' }
    const { code, errors } = await runCli(['migrate', marketFolder], unreachable)
    assert.equal(code, 3)
    assertClear(errors, 'HF_DB_UNREACHABLE', /127\.0\.0\.1:1/)
    assert.doesNotMatch(errors, /hunter2/)
  })

  test('a port that is in use is reported, and nothing is left running', async () => {
    const blocker = createServer()
    await new Promise<void>((resolve) => blocker.listen(0, '127.0.0.1', resolve))
    const address = blocker.address()
    assert.ok(typeof address === 'object' && address !== null)
    const folder = byLevel({ push: 'examples/bank', full: marketFolder })
    const { code, errors } = await spawnCli(['dev', folder], {
      ...environment(),
      PORT: String(address.port),
    })
    blocker.close()
    assert.equal(code, 3)
    assertClear(errors, 'HF_PORT_IN_USE', String(address.port))
  })

  test('a migration that was changed after it was applied is rejected by name', async () => {
    const copy = join(directory, 'market')
    await cp(marketFolder, copy, { recursive: true })
    const repository = fileURLToPath(new URL('../../', import.meta.url))
    await linkPackage(copy, repository)
    // Only one service is selected, because creating a database is slow.
    const onlyOrders = { ...environment(), HOLDFAST_SERVICES: 'orders' }
    const first = await runCli(['migrate', copy, '--json'], onlyOrders)
    assert.equal(first.code, 0, first.errors)

    const file = join(copy, 'orders/migrations/0001_orders.sql')
    await writeFile(file, `${await readFile(file, 'utf8')}\n-- a later edit`)
    const second = await runCli(['migrate', copy], onlyOrders)

    assert.equal(second.code, 3)
    assertClear(second.errors, 'HF_MIGRATION_CHANGED', '0001_orders')
  })
})

/** Makes `import 'holdfast'` work in a copy, as an installed package would. */
async function linkPackage(copy: string, repository: string): Promise<void> {
  const { mkdir, symlink } = await import('node:fs/promises')
  const link = join(copy, 'node_modules/holdfast')
  await mkdir(dirname(link), { recursive: true })
  await symlink(repository, link)
  for (const name of ['kysely', 'zod']) {
    await symlink(join(repository, 'node_modules', name), join(copy, 'node_modules', name))
  }
  await writeFile(join(copy, 'package.json'), '{ "type": "module" }')
}
