/**
 * `holdfast shards` against a running `holdfast dev`: through its admin port if the databases are
 * embedded, and directly if they are on a server.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { CheckedPlan } from '../../src/extensions/sharding/rebalancing/operations.ts'
import type { ShardStatus } from '../../src/extensions/sharding/rebalancing/status.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { startCommand } from './console-process.ts'

const FOLDER = 'test/extensions/sharding/rebalancing/tenants'
const READ_TOKEN = 'r'.repeat(32)
const PATIENT = ['--max-pause', '60s', '--batch-size', '64']

async function startDev(t: TestContext, variables: Record<string, string>) {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-shards-'))
  const environment = { HOLDFAST_DIR: directory, HOLDFAST_SHARDS_USAGE: 'a,b', ...variables }
  const adminPort = await freePorts(1)
  const dev = await startCommand(new URL('../../', import.meta.url), ['dev', FOLDER], {
    ...environment,
    PORT: '0',
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_ADMIN_PORT: String(adminPort),
    HOLDFAST_ADMIN_READ_TOKEN: READ_TOKEN,
  })
  t.after(async () => {
    await dev[Symbol.asyncDispose]()
    await rm(directory, { recursive: true, force: true })
  })
  const { publicOrigin } = await dev.call('GET /api/status')
  return {
    dev,
    adminOrigin: `http://127.0.0.1:${adminPort}`,
    shards: async (...args: string[]) => runCli(['shards', ...args, FOLDER], environment),
    count: async (tenant: string) => (await fetch(`${publicOrigin}/hits/${tenant}`)).json(),
    hit: async (tenant: string) => {
      const { ok } = await fetch(`${publicOrigin}/hits`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ tenant, id: randomUUID() }),
      })
      assert.ok(ok)
    },
  }
}

test('holdfast shards with embedded databases', async (t) => {
  const { dev, shards, hit, count, adminOrigin } = await startDev(t, {})
  const status = async (): Promise<ShardStatus> =>
    JSON.parse((await shards('status', '--window', '5m', '--json')).out)
  const sizes = async (): Promise<number[] | undefined> =>
    (await dev.call('GET /api/shards')).services[0]?.shards.map(({ buckets }) => buckets)
  for (let index = 0; index < 30; index += 1) await hit('acme')

  await t.test('status names the hot key, but not for a read-only token', async () => {
    await eventually(async () => assert.equal((await status()).findings.at(-1)?.kind, 'hot-key'))
    const { out } = await shards('status', '--window', '5m')
    assert.match(out, /acme +\d+ +[ab] .*100\.0%[^]*Moving cannot help/)

    const remote = ['--instance', adminOrigin, FOLDER]
    const token = { HOLDFAST_ADMIN_READ_TOKEN: READ_TOKEN }
    const read = await runCli(['shards', 'status', '--window', '5m', ...remote], token)
    assert.match(read.out, /\[redacted\]/)
    assert.doesNotMatch(read.out, /acme/)
    const write = await runCli(['shards', 'move', '0', '--to', 'b', ...remote], token)
    assert.deepEqual([write.code, /read-only/.test(write.errors)], [3, true])
  })

  await t.test('bad input is a usage error', async () => {
    for (const [args, message] of [
      [['move', '64', '--to', 'b'], /buckets from 0 to 63/],
      [['rebalance', '--dry-run', '--drain', 'x'], /unknown shard 'x'. Shards: a, b/],
      [['isolate', 'acme', '--release'], /is not isolated/],
      [['revert', 'abc'], /there is no move 'abc'/],
      [['status', '--service', 'nope'], /must be one of: usage/],
    ] as const) {
      const { code, errors } = await shards(...args)
      assert.match(errors, message)
      assert.equal(code, 2)
    }
  })

  await t.test('isolate reserves a shard, and its dry run changes nothing', async () => {
    const dry = await shards('isolate', 'acme', '--dry-run', '--json')
    const { plan }: { plan: CheckedPlan } = JSON.parse(dry.out)
    assert.deepEqual([plan.moves[0]?.buckets.length, await sizes()], [31, [32, 32]])

    const { code, out } = await shards('isolate', 'acme', '--reason', 'noisy', ...PATIENT)

    assert.match(out, /\[31\/31\] .* completed[^]*Moved 31 buckets\./)
    assert.equal(code, 0)
    assert.match((await shards('rebalance', '--dry-run', '--window', '1ms')).out, /nothing to move/)
    const { entries } = await dev.call('GET /api/timeline', { kind: 'operator' })
    assert.equal(entries.filter(({ message }) => message.endsWith(': noisy')).length, 2)
  })

  await t.test('the console reverts a move', async () => {
    const { id = '' } = (await dev.call('GET /api/shards')).services[0]?.moves[0] ?? {}
    await dev.call('POST /api/shards/revert', { service: 'usage', id })
    await eventually(async () => assert.deepEqual(await sizes(), [32, 32]))
    assert.equal(await count('acme'), 30)
  })
})

test('holdfast shards drains a shard on a server, and reverts that', async (t) => {
  const urls = {
    DATABASE_URL_USAGE: await freshPostgresUrl(),
    DATABASE_URL_USAGE__B: await freshPostgresUrl(),
  }
  const { shards, hit, count } = await startDev(t, urls)
  const tenants = ['one', 'two', 'three', 'four', 'five', 'six']
  for (const tenant of tenants) await hit(tenant)

  const drained = await shards('rebalance', '--drain', 'b', '--json', ...PATIENT)

  const lines = drained.out.trim().split('\n')
  assert.deepEqual(JSON.parse(lines.at(-1) ?? ''), { isComplete: true, bucketsMoved: 32 })
  assert.match((await shards('status')).out, /\n +a +64 .*\n +b +0 /)
  assert.deepEqual(await Promise.all(tenants.map(count)), [1, 1, 1, 1, 1, 1])
  const { move }: { move: { id: string } } = JSON.parse(lines.at(-2) ?? '')
  assert.match((await shards('revert', move.id, '--dry-run')).out, /32 buckets to move/)
  assert.equal((await shards('revert', move.id)).code, 0)
  assert.match((await shards('status')).out, /\n +a +32 .*\n +b +32 /)

  const moved = await shards('move', '0-3', '--to', 'b', '--batch-size', '1', '--max-pause', '60s')
  const [, ids = '', folder] =
    /To undo this, run: holdfast shards revert (\w+(?: \w+)+) (\S+)/.exec(moved.out) ?? []
  assert.equal(folder, FOLDER, moved.out)
  assert.equal((await shards('revert', ...ids.split(' '))).code, 0)
  const again = await shards('revert', ...ids.split(' '))
  assert.deepEqual([again.code, again.out.match(/is already reverted/g)?.length], [0, 2])

  const down = { ...urls, DATABASE_URL_USAGE__B: `postgres://127.0.0.1:${await freePorts(1)}/b` }
  const status = await runCli(['shards', 'status', FOLDER], down)
  assert.match(status.out, /\n +b +32 .*down[^]*✗ The shard 'b' cannot be read/)
  assert.equal(status.code, 1)
  const json: ShardStatus = JSON.parse(
    (await runCli(['shards', 'status', '--json', FOLDER], down)).out,
  )
  assert.deepEqual(
    json.shards.map(({ health }) => health),
    ['up', 'down'],
  )
  const fresh = { ...urls, DATABASE_URL_USAGE__B: await freshPostgresUrl() }
  assert.match(
    (await runCli(['shards', 'status', FOLDER], fresh)).errors,
    /'b' is new, deploy .* `holdfast migrate`/,
  )
  const refused = await runCli(['shards', 'move', '0', '--to', 'b', FOLDER], down)
  assert.match(refused.out, /✗ .*shard 'b'/)
  assert.equal(refused.code, 1)
})
