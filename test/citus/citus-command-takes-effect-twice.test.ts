/** Citus commits a write to one worker before the coordinator's ordinary tables, unless it uses two phases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { start, writeMigrations } from '../support/citus-services.ts'
import { removeTwoPhaseCommit } from './protections.ts'

const Payment = z.object({ id: z.string() })
const bank = contract('bank', {
  pay: command({ input: Payment, idempotencyKey: ({ id }) => id, http: { route: 'POST /pay' } }),
  tip: command({ input: Payment, http: { route: 'POST /tip' } }),
})
const database = sql({
  migrations: writeMigrations(`
    create table payment (tenant text, id text);
    select create_distributed_table('payment', 'tenant');
    create table tip (id text)`),
})
const declare = (db: typeof database) =>
  service(bank, db, {
    authorize: { pay: 'anyone', tip: 'anyone' },
    handlers: {
      pay: ({ tx, input }) => tx.defer("insert into payment values ('acme', $1)", [input.id]),
      tip({ tx, input }) {
        tx.defer('insert into tip values ($1)', [input.id])
        tx.defer("insert into payment values ('acme', $1)", [input.id])
      },
    },
  })

const LOST_REPLY = { at: /COMMIT(\0| PREPARED)/, loses: 'response' } as const

test("a worker's lost reply to the commit does not pay twice", async (t) => {
  await using citus = await startCitus()
  const count = async (table: string, id: string): Promise<number> =>
    (await citus.query(`select id from ${table} where id = '${id}'`)).length

  await t.test('without the declaration, the service does not start', async () => {
    await assert.rejects(start(declare(database), citus.coordinator.url), {
      code: 'HF_CONFIG_INVALID',
      message: /writable Citus table/,
      fix: /`distributed`/,
    })
  })

  await using app = await start(declare(distributed(database)), citus.coordinator.url)

  await t.test('the first response is unknown, and the retry is a replay', async () => {
    const [, first] = await Promise.all([citus.inject(LOST_REPLY), app.post('/pay', { id: 'p1' })])
    assert.equal(first.error, 'HF_DB_COMMIT_UNKNOWN unknown')
    assert.equal((await app.post('/pay', { id: 'p1' })).error, undefined)
    assert.equal(await count('payment', 'p1'), 1)
  })

  await t.test("a command that writes none of Holdfast's tables is atomic too", async () => {
    await Promise.all([citus.inject(LOST_REPLY), app.post('/tip', { id: 't1' })])
    assert.deepEqual([await count('tip', 't1'), await count('payment', 't1')], [1, 1])
  })

  await t.test('without two-phase commit, the retry pays again', async () => {
    await removeTwoPhaseCommit(citus)
    await Promise.all([citus.inject(LOST_REPLY), app.post('/pay', { id: 'p2' })])
    await app.post('/pay', { id: 'p2' })
    assert.equal(await count('payment', 'p2'), 2)
  })
})
