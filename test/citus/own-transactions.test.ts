/** The application's own transactions know nothing about Citus, and still commit in two phases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, type SqlExecutor, subscribe, workflow } from 'holdfast'
import { connectSystem, contract, service, sql, system } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { Client } from 'pg'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { start, writeMigrations } from '../support/citus-services.ts'
import { eventually } from '../support/eventually.ts'
import { removeTwoPhaseCommit } from './protections.ts'
import { holdfast } from '../support/holdfast.ts'

const Payment = z.object({ id: z.string() })
const bank = contract('bank', { paid: event({ payload: Payment }) })
const migrations = writeMigrations(`
  create table payment (tenant text, id text);
  select create_distributed_table('payment', 'tenant')`)
const database = distributed(sql({ migrations }))

const seen = new Map<string, number>()

async function look(tx: SqlExecutor, id: string): Promise<void> {
  seen.set(id, (await tx.query('select id from payment where id = $1', [id])).rowCount)
}

const ship = job(bank, database, {
  name: 'ship',
  input: Payment,
  run: ({ input, read }) => read((tx) => look(tx, input.id)),
})
const settle = workflow(bank, database, {
  name: 'settle',
  input: Payment,
  id: ({ id }) => id,
  run: (w, { id }) => w.transaction('look', ({ tx }) => look(tx, id)),
})
const bankService = service(bank, database, {
  jobs: [ship],
  workflows: [settle],
  handlers: {},
  subscriptions: [subscribe(bank.paid, ({ tx, event: { id } }) => look(tx, id))],
})
const events = connectSystem(system('shop', { services: [bankService] }))

const ANY_COMMIT = /COMMIT(\0| PREPARED)/

test("the application's own transactions are atomic", async (t) => {
  await using citus = await startCitus({ settings: 'fsync = off\ncitus.recover_2pc_interval = -1' })
  await using cleanup = new AsyncDisposableStack()
  cleanup.use(await start(bankService, citus.coordinator.url))
  const client = new Client({ connectionString: citus.coordinator.url })
  await client.connect()
  cleanup.defer(() => client.end())
  await client.query('set search_path = bank')
  const pay = (id: string) => client.query("insert into payment values ('acme', $1)", [id])
  const transact = async <T>(work: () => Promise<T>): Promise<T> => {
    await client.query('begin')
    try {
      return await work()
    } finally {
      await client.query('commit')
    }
  }
  const count = async (id: string) =>
    (await citus.query(`select id from payment where id = '${id}'`)).length

  for (const [id, write] of Object.entries({
    outbox: () => events.in(client).emit(bank.paid, { id: 'outbox' }),
    jobs: () => holdfast.in(client).jobs.enqueue(ship, { id: 'jobs' }),
    workflows: () => holdfast.in(client).workflows.start(settle, { id: 'workflows' }),
  })) {
    await t.test(
      `the work of ${id} finds its row after the worker has missed the commit`,
      async () => {
        const fault = citus.inject({ at: ANY_COMMIT, loses: 'request' })
        await transact(() => pay(id).then<unknown>(write))
        await fault
        await eventually(() => seen.has(id), 'the work has run')
        assert.equal(seen.get(id), 1)
      },
    )
  }

  const payOnce = (id: string) =>
    transact(() => holdfast.in(client).runOnce(id, async () => (await pay(id)).rowCount))

  await t.test('runOnce replays only when the rows are visible', async (subtest) => {
    const unblock = citus.block(/COMMIT PREPARED/)
    subtest.after(unblock)
    await payOnce('once')
    await assert.rejects(payOnce('once'))
    unblock()
    assert.equal(await count('once'), 0)
    assert.deepEqual(await payOnce('once'), { value: 1, isReplayed: true })
    assert.equal(await count('once'), 1)
  })

  await t.test('without two-phase commit, runOnce runs twice', async () => {
    await removeTwoPhaseCommit(citus)
    const fault = citus.inject({ at: ANY_COMMIT, loses: 'response' })
    await assert.rejects(payOnce('twice'))
    await fault
    await payOnce('twice')
    assert.equal(await count('twice'), 2)
  })
})
