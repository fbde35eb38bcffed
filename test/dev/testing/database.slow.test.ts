/**
 * Tests that the databases of the test kit and the simulator do not hide the bugs that one in production would show.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, globSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, suite, test } from 'node:test'
import { job } from 'holdfast'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { simulate } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'

// For this name, the kit's seed would choose a database with only one connection.
const NAME = 'payments'

const wallets = contract(NAME, {
  list: query({ input: z.object({ from: z.string() }), output: z.array(z.string()) }),
  deposit: command({ input: z.object({ id: z.int() }), idempotencyKey: ({ id }) => String(id) }),
})

const IGNORED = /policies are not applied/
const AS_ACME = `select set_config('app.tenant', 'acme', true)`
const database = sql({ migrations: new URL('./wallets/', import.meta.url) })

const walletService = service(wallets, database, {
  handlers: {
    list: async ({ tx, input }) => {
      await tx.query(AS_ACME)
      const { rows } = await tx.query<{ tenant: string }>(`select tenant from ${input.from}`)
      return rows.map(({ tenant }) => tenant)
    },
    // It reads without a lock, so concurrent deposits overwrite each other.
    deposit: async ({ tx }) => {
      await tx.query(AS_ACME)
      const { rows } = await tx.query<{ cents: number }>('select cents from wallet')
      await tx.query('update wallet set cents = $1', [(rows[0]?.cents ?? 0) + 1])
    },
  },
})

test('forced policies apply in a simulation with faults, but not to its invariants', async () => {
  const visible = new Set<string>()

  const result = await simulate(system('bank', { services: [walletService] }), {
    seeds: byLevel({ push: 3, full: 4 }),
    workload: async (w) =>
      w.concurrently(6, async (id) => {
        await w.client(wallets).deposit({ id })
        for (const tenant of await w.client(wallets).list({ from: 'wallet' })) visible.add(tenant)
      }),
    finally: {
      'both wallets exist': async (c) => (await c.sql(NAME)`select from wallet`).length === 2,
    },
  })

  assertProtected(result, ['crash'])
  assert.deepEqual([...visible], ['acme'])
  assert.ok(!result.engineLimits.some(({ reason }) => IGNORED.test(reason)))
})

test('the simulator and the kit say when they cannot apply forced policies', async (t) => {
  const shardedDatabase = sharded(database, { tables: { wallet: 'tenant' } })
  const bank = system('bank', {
    services: [service(contract(NAME, {}), shardedDatabase, { shardBy: {}, handlers: {} })],
  })
  const warn = t.mock.method(process, 'emitWarning', () => {})

  const { engineLimits } = await simulate(bank, { seeds: 1, workload: async () => {} })
  await using _ = await startTestSystem(bank)

  assert.ok(engineLimits.some(({ subject, reason }) => subject === NAME && IGNORED.test(reason)))
  assert.match(warn.mock.calls.map((each) => each.arguments[0]).join(), IGNORED)
})

suite("a test's database", async () => {
  const app = await startTestSystem(system('bank', { services: [walletService] }))
  const client = app.client(wallets)
  beforeEach(() => app.reset())
  after(() => app.stop())

  test('forced policies apply to handlers, views and functions, but not to `sql`', async () => {
    const sources = ['wallet', 'wallet_view', 'all_wallets()']
    const visible = await Promise.all(sources.map(async (from) => client.list({ from })))

    assert.deepEqual(visible, [['acme'], ['acme'], ['acme']])
    assert.equal((await app.sql(NAME)`select from wallet`).length, 2)
  })

  test('concurrent calls have overlapping transactions, so a lost update shows', async () => {
    await Promise.all(Array.from({ length: 10 }, async (_, id) => client.deposit({ id })))

    const [row] = await app.sql(NAME)`select cents from wallet where tenant = 'acme'`
    assert.ok(Number(row?.['cents']) < 10)
  })
})

test('the kit refuses a native driver, whether that is loaded before or after it starts', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-driver-'))
  const file = join(folder.path, 'libquery_engine-test.so.node')
  const addons = join(import.meta.dirname, '../../../node_modules/@oxc-resolver/binding-*/*.node')
  copyFileSync(globSync(addons).find((each) => !each.includes('musl')) ?? addons, file)
  const refusal = /cannot redirect Prisma's Rust engine/

  await using _ = await startTestSystem({ jobs: [job({ name: 'idle', run() {} })] })
  assert.throws(() => process.dlopen({ exports: {} }, file), refusal)

  // An addon cannot be unloaded, and other test files share this process.
  const program = `
    process.dlopen({ exports: {} }, ${JSON.stringify(file)})
    const { job } = await import('holdfast')
    const { startTestSystem } = await import('holdfast-dev/testing')
    await (await startTestSystem({ jobs: [job({ name: 'idle', run() {} })] })).stop()`
  const flags = ['--conditions=holdfast-src', '--input-type=module', '--eval', program]
  const { stderr } = spawnSync(process.execPath, flags, { cwd: import.meta.dirname })
  assert.match(String(stderr), refusal)
})
