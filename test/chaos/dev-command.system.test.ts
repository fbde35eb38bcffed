/**
 * Tests what `holdfast dev` reads and prints: `.env`, configuration errors, the banner and the log.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'
import { sendRaw } from '../support/raw-socket.ts'
import { project } from '../support/sim-project.ts'

const MAIN = fileURLToPath(import.meta.resolve('../../src/cli/main.ts'))
const SYSTEM = `export * from '${import.meta.resolve('./dev-command-system.ts')}'`

test('holdfast dev loads .env, lists the routes, and logs business errors and 404s', async (t) => {
  const folder = await project(t, {
    'system.ts': SYSTEM,
    '.env': '\uFEFFSHOP_NAME="from file"\nSHOP_FEE=1\nCARDS_URL=https://cards.example\nPORT=0\n',
  })
  const dev = spawn(process.execPath, [...NODE_FLAGS, MAIN, 'dev'], {
    cwd: folder.url('.'),
    env: {
      ...COMPILE_CACHE,
      NO_COLOR: '1',
      HOLDFAST_RELEASE: 'v7',
      SHOP_FEE: '2',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const closed = once(dev, 'close')
  const ready = Promise.withResolvers<void>()
  let output = ''
  let traceId = ''
  dev.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
    if (output.includes('Press Ctrl-C')) ready.resolve()
  })
  try {
    await Promise.race([ready.promise, closed])
    const [, origin] = /public +(http\S+)/.exec(output) ?? assert.fail(output)
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }

    assert.equal(await (await fetch(`${origin}/settings`)).json(), 'from file 2')
    const rebound = 'GET /settings HTTP/1.1\r\nHost: evil.test\r\nConnection: close\r\n\r\n'
    assert.match(await sendRaw(origin ?? '', rebound), /^HTTP\/1.1 403/)
    await (await fetch(`${origin}/buy`, post)).text()
    await (await fetch(`${origin}/buy`, post)).text()
    await (await fetch(`${origin}/missing?token=hunter2`)).text()
    const problem = await (await fetch(`${origin}/stock`)).text()
    traceId = /[\da-f]{32}/.exec(problem)?.[0] ?? assert.fail(problem)
  } finally {
    dev.kill('SIGTERM')
    await closed
  }

  assert.match(output, /POST +\/buy\n +GET +\/settings\n/)
  assert.match(output, /Loaded variables from \.env\n/)
  assert.match(output, /← cards\.charge +422 .* declined\n/)
  assert.match(output, /→ shop>cards\.charge +refused .* declined\n/)
  assert.match(output, /← shop\.buy +402 .* unpaid\n/)
  assert.match(output, /← shop\.buy +402 .* unpaid +idempotent replay\n/)
  assert.match(output, /← GET \/missing +404 +no such route\n/)
  assert.doesNotMatch(output, /hunter2|cards\.example/)
  assert.match(output, new RegExp(`✗ shop\\.stock .* no shelf .* trace ${traceId}\n`))
  assertLogFiles(fileURLToPath(folder.url('.holdfast/logs')), traceId)
})

/** The files have the lines that production would write, and the map can still read them. */
function assertLogFiles(folder: string, traceId: string): void {
  const lines = readFileSync(`${folder}/shop.jsonl`, 'utf8')
    .split('\n')
    .filter((line) => line.includes(traceId))
    .map((line): unknown => JSON.parse(line))
  const shared = { service: 'shop', release: 'v7', operation: 'shop.stock', trace_id: traceId }
  assert.equal(lines.length, 3)
  assert.partialDeepStrictEqual(lines, [
    { ...shared, level: 'info', msg: 'counted', rows: 3, pin: '[redacted]' },
    { ...shared, level: 'error', msg: 'operation failed' },
    { ...shared, level: 'info', msg: 'request failed', status: 500 },
  ])
  const count = (service: string, type: string, name: string): number =>
    readFileSync(`${folder}/${service}.jsonl`, 'utf8')
      .split('\n')
      .filter((line) => line.includes(`"${type}"`) && line.includes(`"${name}"`)).length
  const calls = count('shop', 'call.completed', 'shop>cards.charge')
  assert.ok(calls > 0)
  assert.equal(count('cards', 'request.completed', 'cards.charge'), calls)
}

test('holdfast dev reports the variables of all services before it opens a database', async (t) => {
  const folder = await project(t, {
    'app/system.ts': SYSTEM,
    'app/.env': 'SHOP_FEE=hunter2',
    '.env': 'SHOP_NAME=unused',
  })

  const { code, output } = await folder.holdfast('dev', 'app')

  assert.equal(code, 3)
  assert.match(output, /SHOP_FEE is invalid, expected a number; SHOP_NAME is not set/)
  assert.match(output, /'provider': CARDS_URL is not set, expected a URL/)
  assert.doesNotMatch(output, /hunter2/)
  assert.equal(existsSync(folder.url('.holdfast/db')), false)
})

test('of the other commands, only token and certs load .env', async (t) => {
  const folder = await project(t, {
    'app/system.ts': `throw new Error('name=' + process.env.SHOP_NAME)`,
    'app/app.sim.ts': `import './system.ts'`,
    'app/.env/pyvenv.cfg': '',
    '.env': 'SHOP_NAME=loaded',
  })

  assert.match((await folder.holdfast('token', 'ada', 'app')).output, /name=loaded/)
  assert.match((await folder.holdfast('certs', 'app')).output, /name=loaded/)
  assert.match((await folder.holdfast('sim', 'app')).output, /name=undefined/)
  assert.match((await folder.holdfast('migrate', 'app')).output, /name=undefined/)
})
