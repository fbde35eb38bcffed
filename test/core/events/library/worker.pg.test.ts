/**
 * Subscriptions of workers, and events of processes that run none (ADR 0127).
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import {
  connect,
  dependency,
  job,
  startWorker,
  subscribe,
  subscribeBatch,
  workflow,
} from 'holdfast'
import { contract, serve, service, sql, system } from 'holdfast/services'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { z } from 'zod'
import { migration } from '../../../conformance/adoption/support.ts'
import { eventually } from '../../../support/eventually.ts'
import { orders, RECORD, recording, SEEN_TABLE } from './orders.ts'
import { openApplication } from './rig.ts'

const order = (n: number) => ({ id: 'a', n })

describe('subscriptions of workers', { concurrency: true }, () => {
  test('each subscriber of two programs gets every event of a web process, in order', async (t) => {
    const app = await openApplication(t)
    const batch = subscribeBatch(
      orders.placed,
      async ({ tx, events }) => {
        for (const { event } of events) await tx.query(RECORD, ['audit', `placed ${event.n}`])
      },
      { subscriber: 'audit' },
    )
    await app.start({
      subscriptions: [recording('billing'), recording('billing', 'shipped'), batch],
    })
    const mail = await app.start({ subscriptions: [recording('mail')] })

    await app.web.emit(orders.placed, order(1))
    await app.transact('commit', async (tx) => {
      await app.web.in(tx).emit(orders.shipped, order(2))
      await app.web.in(tx).emit(orders.placed, order(3))
    })
    await mail.settle()
    assert.deepEqual(await app.seen('mail'), ['placed 1', 'placed 3'])
    await app.waitUntilEmpty()

    assert.deepEqual(await app.seen('billing'), ['placed 1', 'shipped 2', 'placed 3'])
    assert.deepEqual(await app.seen('audit'), ['placed 1', 'placed 3'])
  })

  test('an event without a subscriber is refused, unless the client lists one', async (t) => {
    const app = await openApplication(t)
    const refused = { code: 'HF_EVENT_NO_SUBSCRIPTION', effect: 'none' }
    await assert.rejects(app.web.emit(orders.placed, order(0)), refused)

    const subscriptions = [recording('billing')]
    const early = connect({ environment: app.environment, subscriptions })
    app.defer(() => early.close())
    await early.emit(orders.placed, order(1))
    await app.transact('commit', (tx) =>
      assert.rejects(early.in(tx).emit(orders.shipped, order(2)), refused),
    )

    const ship = job({
      name: 'ship',
      input: z.int(),
      run: ({ complete }) =>
        complete(async ({ tx, emit }) => {
          await tx.query(RECORD, ['job', 'shipped'])
          emit(orders.shipped, order(4))
        }),
    })
    const worker = await app.start({ subscriptions, jobs: [ship] })
    await worker.jobs.enqueue(ship, 1)
    await app.waitFor('billing', ['placed 1'])
    await eventually(async () =>
      assert.deepEqual(await app.column('select error_code from hf.job'), [refused.code]),
    )
    assert.deepEqual(await app.seen('job'), [])
  })

  test('events, jobs and workflows of different programs start each other for one tenant', async (t) => {
    const app = await openApplication(t)
    const deliver = workflow({
      name: 'deliver',
      input: z.int(),
      id: String,
      run: (w, n) => w.transaction('ship', ({ emit }) => emit(orders.shipped, order(n))),
    })
    const pack = job({
      name: 'pack',
      input: z.int(),
      run: ({ input, complete }) => complete(({ emit }) => emit(orders.shipped, order(input))),
    })
    const placed = subscribe(
      orders.placed,
      async ({ event, emit, jobs, workflows }) => {
        emit(orders.shipped, order(event.n + 1))
        await jobs.enqueue(pack, event.n + 2)
        await workflows.start(deliver, event.n + 3)
      },
      { subscriber: 'shipping' },
    )
    const shipped = subscribe(
      orders.shipped,
      ({ tx, event, tenant }) => tx.defer(RECORD, ['mail', `${tenant} ${event.n}`]),
      { subscriber: 'mail' },
    )
    await app.start({ subscriptions: [placed, shipped] })
    await app.web.emit(orders.placed, order(0), { tenant: 'acme' })
    await app.waitFor('mail', ['acme 1'])

    await app.start({ jobs: [pack], workflows: [deliver] })
    await eventually(async () =>
      assert.deepEqual(await app.column('select what from seen order by 1'), [
        'acme 1',
        'acme 2',
        'acme 3',
      ]),
    )
  })

  test('settle waits for events, and for the jobs and events that follow from them', async (t) => {
    const app = await openApplication(t)
    const pack = job({
      name: 'pack',
      input: z.int(),
      run: ({ input, complete }) => complete(({ emit }) => emit(orders.shipped, order(input))),
    })
    const placed = subscribe(
      orders.placed,
      async ({ event, jobs }) => void (await jobs.enqueue(pack, event.n)),
      { subscriber: 'shipping' },
    )
    const worker = await app.start({
      jobs: [pack],
      subscriptions: [placed, recording('mail', 'shipped')],
    })

    await app.web.emit(orders.placed, order(1))
    assert.deepEqual(await worker.settle(), { remaining: 'none' })
    assert.deepEqual(await app.seen('mail'), ['shipped 1'])

    await app.web.emit(orders.placed, order(2), { delay: '1h' })
    assert.deepEqual(await worker.settle(), { remaining: 'waiting' })
  })

  test("with `db`, the application's client commits a handler's writes and events once", async (t) => {
    const app = await openApplication(t)
    const pool = new pg.Pool({ connectionString: app.url })
    const db = new Kysely<{ seen: { by: string; what: string } }>({
      dialect: new PostgresDialect({ pool }),
    })
    app.defer(() => db.destroy())
    let attempts = 0
    const placed = subscribe(
      orders.placed,
      async ({ tx, event, emit }) => {
        await tx
          .insertInto('seen')
          .values({ by: 'billing', what: `placed ${event.n}` })
          .execute()
        emit(orders.shipped, event)
        attempts += 1
        if (attempts === 1) throw new Error('the first attempt fails')
      },
      { subscriber: 'billing', db },
    )
    const shipped = subscribeBatch(
      orders.shipped,
      async ({ tx, events }) => {
        const rows = events.map(({ event }) => ({ by: 'mail', what: `shipped ${event.n}` }))
        await tx.insertInto('seen').values(rows).execute()
      },
      { subscriber: 'mail', db },
    )
    await app.start({ subscriptions: [placed, shipped] })

    await app.transact('commit', async (tx) => {
      for (const n of [1, 2]) await app.web.in(tx).emit(orders.placed, order(n))
      await tx.query('create table duplicate as table hf.outbox')
    })
    await app.waitUntilEmpty()
    await app.pool.query(`insert into hf.outbox (edge, partition, id, key, payload, headers)
      select edge, partition, id, key, payload, headers from duplicate order by seq`)
    await app.waitUntilEmpty()

    assert.deepEqual(await app.seen('billing'), ['placed 1', 'placed 2'])
    assert.deepEqual(await app.seen('mail'), ['shipped 1', 'shipped 2'])
    assert.equal(attempts, 3)
  })

  test('the events of a subscription wait while only a release without it runs', async (t) => {
    const app = await openApplication(t)
    const before = [recording('billing')]
    const after = [...before, recording('billing', 'shipped'), recording('mail')]
    const old = await app.start({ subscriptions: before })
    await (await app.start({ subscriptions: after })).drain()

    await old.emit(orders.placed, order(1))
    await old.emit(orders.shipped, order(2))
    await old.emit(orders.placed, order(3))
    await eventually(async () =>
      assert.deepEqual(
        await app.column(`select error_code from hf.waiting_event where error_code is not null`),
        ['HF_EVENT_NO_SUBSCRIPTION'],
      ),
    )
    await old.drain()
    await app.start({ subscriptions: after })

    await app.waitFor('billing', ['placed 1', 'shipped 2', 'placed 3'])
    await app.waitFor('mail', ['placed 1', 'placed 3'])
  })

  const report = job({ name: 'report', input: z.string(), run() {} })
  for (const [evidence, rest] of Object.entries({
    'a job': { jobs: [report] },
    'another subscription': { subscriptions: [recording('mail', 'shipped')] },
  }))
    test(`subscribers-keep-their-names: a rename is refused in a worker with ${evidence}`, async (t) => {
      const app = await openApplication(t)
      const others = 'subscriptions' in rest ? rest.subscriptions : []
      const deploy = (name: string) =>
        app.start({ ...rest, subscriptions: [recording(name), ...others] })
      await deploy('billing')

      await assert.rejects(deploy('invoicing'), { fix: /Keep `subscriber: 'billing'`/ })
      await deploy('billing')
      // Another program can share the job.
      const audit = subscribe(orders.placed, () => {}, { subscriber: 'audit' })
      await app.start({ ...rest, subscriptions: [audit] })
      assert.deepEqual(
        await app.column(
          `select edge from hf.subscription where event = 'orders.placed' order by 1`,
        ),
        ['orders>audit', 'orders>billing'],
      )
    })

  test('a subscriber moves to a service with its pending events, and repeats none', async (t) => {
    const app = await openApplication(t)
    const billing = recording('billing')
    await (await app.start({ subscriptions: [billing] })).drain()
    await app.web.emit(orders.placed, order(1))
    await app.pool.query('create table unacknowledged as table hf.outbox')
    const worker = await app.start({ subscriptions: [billing] })
    await app.waitUntilEmpty()

    // Step 1. The first event is left as by a crash between its commit and its acknowledgment.
    await worker.drain()
    await app.pool.query('insert into hf.outbox table unacknowledged')
    await app.start({ subscriptions: [recording('mail')] })
    await app.web.emit(orders.placed, order(2))

    // Step 2. `holdfast migrate` creates the tables, and so does a start without the producer.
    const own = (subscriptions: readonly (typeof billing)[]) =>
      service(
        contract('billing', {}),
        sql({ migrations: migration(SEEN_TABLE), schemaName: 'billing' }),
        {
          handlers: {},
          subscriptions,
        },
      )
    const environment = { ...app.environment, PORT: '0', HOLDFAST_SHUTDOWN_DELAY_MS: '0' }
    await (await serve(system('shop', { services: [own([])] }), { environment })).drain()

    // Step 3.
    await app.pool.query(
      `insert into billing.seen (by, what) select by, what from seen where by = 'billing'`,
    )
    await app.pool.query(
      'insert into hf_billing.inbox select * from hf.inbox on conflict do nothing',
    )

    // Step 4.
    const producer = service(orders, sql({ schemaName: 'public', migratedBy: 'external' }), {
      handlers: {},
    })
    const running = await serve(system('shop', { services: [producer, own([billing])] }), {
      environment,
    })
    app.defer(() => running.drain())
    await app.transact('commit', (tx) => app.web.in(tx).emit(orders.placed, order(3)))
    await app.waitUntilEmpty()

    assert.deepEqual(await app.column('select what from billing.seen order by position'), [
      'placed 1',
      'placed 2',
      'placed 3',
    ])
    assert.deepEqual(await app.seen('billing'), ['placed 1'])
    assert.deepEqual(await app.seen('mail'), ['placed 2', 'placed 3'])
  })

  test('a subscription whose events could not arrive is refused', async () => {
    const subscriptions = [recording('billing')]
    const named = (name: string) =>
      service(contract(name, {}), sql({ migrations: 'none' }), { handlers: {}, subscriptions })
    const producer = service(orders, sql({ migrations: 'none' }), { handlers: {} })

    await assert.rejects(
      startWorker({ subscriptions: [subscribe(orders.placed, () => {})] }),
      /Add the option `subscriber`/,
    )
    await assert.rejects(
      startWorker({ subscriptions: [...subscriptions, recording('billing')] }),
      /'billing' has two handlers/,
    )
    assert.throws(
      () => system('shop', { services: [named('billing')] }),
      /would never receive an event/,
    )
    assert.throws(
      () => system('shop', { services: [producer, named('invoices')] }),
      /must be in a service named 'billing'/,
    )
  })
})

test('a client accepts a subscription whose `db` is a dependency', async () => {
  const db = dependency<pg.Pool>('db')
  const subscriptions = [subscribe(orders.placed, async () => {}, { subscriber: 'billing', db })]
  await assert.doesNotReject(async () => connect({ subscriptions, pool: new pg.Pool() }).close())
})
