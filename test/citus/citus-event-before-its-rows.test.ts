/** The coordinator commits Holdfast's records before the workers commit the rows that belong to them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { event, job, type SqlExecutor, subscribe, withPrepare, workflow } from 'holdfast'
import { command, compensation, contract, edge, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { start, writeMigrations } from '../support/citus-services.ts'
import { eventually } from '../support/eventually.ts'
import { removeCommitBarrier } from './protections.ts'

const Payment = z.object({ id: z.string() })
const keyed = (path: string) =>
  command({ input: Payment, idempotencyKey: ({ id }) => id, http: { route: `POST /${path}` } })
const bank = contract('bank', {
  pay: keyed('pay'),
  prepared: keyed('prepared'),
  undo: compensation('prepared'),
  open: keyed('open'),
  approve: keyed('approve'),
  paid: event({ payload: Payment }),
})
const database = distributed(
  sql({
    migrations: writeMigrations(`
      create table payment (tenant text, id text);
      select create_distributed_table('payment', 'tenant');
      create table currency (id text primary key);
      select create_reference_table('currency')`),
  }),
)

/** Eight tenants, so that both workers have some, and a reference table. */
const ROWS = 9

function write(tx: { defer(text: string, params: unknown[]): void }, id: string): void {
  for (let tenant = 1; tenant < ROWS; tenant += 1)
    tx.defer('insert into payment values ($1, $2)', [`tenant${tenant}`, id])
  tx.defer('insert into currency values ($1)', [id])
}

/** The number of rows that each kind of work has found, by `<payment> <kind>`. */
const seen = new Map<string, number>()

async function look(tx: SqlExecutor, id: string, kind: string): Promise<void> {
  const payments = await tx.query('select id from payment where id = $1', [id])
  const currencies = await tx.query('select id from currency where id = $1', [id])
  const key = `${id} ${kind}`
  seen.set(key, Math.min(seen.get(key) ?? ROWS, payments.rowCount + currencies.rowCount))
}

const ship = job(bank, database, {
  name: 'ship',
  input: Payment,
  run: ({ input, read }) => read((tx) => look(tx, input.id, 'job')),
})
const settle = workflow(bank, database, {
  name: 'settle',
  input: Payment,
  id: ({ id }) => id,
  run: (w, { id }) => w.transaction('look', ({ tx }) => look(tx, id, 'workflow')),
})
const busy = { step: Promise.withResolvers<void>(), hasBegun: false }
const review = workflow(bank, database, {
  name: 'review',
  input: Payment,
  id: ({ id }) => id,
  events: { approved: z.object({}) },
  async run(w, { id }) {
    // The step keeps the run on its worker, so that the event reaches it without a new claim.
    const step = w.step('busy', () => {
      busy.hasBegun = true
      return busy.step.promise
    })
    const approval = async (): Promise<void> => {
      await w.wait('approval', 'approved', { timeout: '1h' })
      await w.transaction('look', ({ tx }) => look(tx, id, 'running workflow'))
    }
    await Promise.all([step, approval()])
  },
})

const bankService = service(bank, database, {
  authorize: { pay: 'anyone', prepared: 'anyone', open: 'anyone', approve: 'anyone' },
  jobs: [ship],
  workflows: [settle, review],
  handlers: {
    async pay({ tx, input, emit, jobs, workflows }) {
      write(tx, input.id)
      emit.paid(input)
      await jobs.enqueue(ship, input)
      await workflows.start(settle, input)
    },
    prepared: withPrepare(
      async () => null,
      ({ tx, input }) => write(tx, input.id),
    ),
    undo: ({ tx, input }) => look(tx, input.id, 'compensation'),
    open: async ({ workflows, input }) => void (await workflows.start(review, input)),
    async approve({ tx, workflows, input }) {
      write(tx, input.id)
      await workflows.send(review, input.id, 'approved', {})
    },
  },
  subscriptions: [subscribe(bank.paid, ({ tx, event: { id } }) => look(tx, id, 'subscriber'))],
})

const toBank = edge(bank, { deadline: '5s', only: ['prepared', 'undo'] })

const KINDS = ['subscriber', 'job', 'workflow']
const seenBy = (id: string) => KINDS.map((kind) => seen.get(`${id} ${kind}`))

test('nothing runs before its rows are visible', async (t) => {
  // Only Holdfast can then finish a commit.
  await using citus = await startCitus({ settings: 'fsync = off\ncitus.recover_2pc_interval = -1' })
  await using app = await start(bankService, citus.coordinator.url, { uses: [toBank] })
  const visible = async (id: string): Promise<number> =>
    (await citus.query(`select id from payment where id = '${id}'`)).length

  await t.test('one lost COMMIT PREPARED is finished at once', async () => {
    const fault = citus.inject({ at: /COMMIT PREPARED/, loses: 'request' })
    assert.equal((await app.post('/pay', { id: 'p1' })).error, 'HF_DB_COMMIT_UNKNOWN unknown')
    await fault
    assert.equal((await app.post('/pay', { id: 'p1' })).error, undefined)
    assert.equal(await visible('p1'), ROWS - 1)
    await eventually(() => !seenBy('p1').includes(undefined), 'all work has run')
    assert.deepEqual(seenBy('p1'), [ROWS, ROWS, ROWS])
  })

  await t.test('while the commit cannot be finished, replays fail and work waits', async () => {
    await app.post('/open', { id: 'r1' })
    await eventually(() => busy.hasBegun, 'the run is busy')
    const unblock = citus.block(/COMMIT PREPARED/)
    for (const [path, id] of [
      ['/pay', 'p2'],
      ['/prepared', 'p3'],
      ['/approve', 'r1'],
    ] as const) {
      assert.equal((await app.post(path, { id })).error, 'HF_DB_COMMIT_UNKNOWN unknown')
      assert.equal((await app.post(path, { id })).error, 'HF_DB_UNREACHABLE none')
    }
    await assert.rejects(app.call(toBank.prepared, { id: 'c1' }))
    await assert.rejects(app.call(toBank.undo, { id: 'c1' }))
    await pause(3_000)
    assert.equal(seen.get('c1 compensation'), undefined)
    assert.deepEqual(seenBy('p2'), [undefined, undefined, undefined])
    assert.equal(seen.get('r1 running workflow'), undefined)

    unblock()
    await eventually(() => !seenBy('p2').includes(undefined), 'all work has run')
    assert.deepEqual(seenBy('p2'), [ROWS, ROWS, ROWS])
    await eventually(() => seen.has('r1 running workflow'), 'the run has continued')
    assert.equal(seen.get('r1 running workflow'), ROWS)
    busy.step.resolve()
    assert.deepEqual(await citus.query('select id from hf_bank.job where failures > 0'), [])
    assert.equal((await app.post('/prepared', { id: 'p3' })).error, undefined)
    await app.call(toBank.undo, { id: 'c1' })
    assert.equal(seen.get('c1 compensation'), ROWS)
  })

  await t.test('without the barrier, the replay and all work miss the rows', async () => {
    await removeCommitBarrier(citus)
    citus.block(/COMMIT PREPARED/)
    await app.post('/pay', { id: 'p4' })
    assert.equal((await app.post('/pay', { id: 'p4' })).error, undefined)
    assert.equal(await visible('p4'), 0)
    await eventually(() => !seenBy('p4').includes(undefined), 'all work has run')
    assert.ok(seenBy('p4').every((rows = ROWS) => rows < ROWS))
  })
})
