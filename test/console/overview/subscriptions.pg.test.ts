/** The overview and the page of errors show the events that fail or have no worker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, subscribe } from 'holdfast'
import { z } from 'zod'
import { callConsole, openRig } from '../overview/rig.ts'

const payments = events('payments', {
  settled: event({ payload: z.string(), orderingKey: (id) => id }),
  refunded: event({ payload: z.string() }),
})

function lookUpVat({ event: id }: { event: string }): never {
  throw new Error(`No VAT rate for ${id}`)
}

const retrying = subscribe(payments.settled, lookUpVat, { subscriber: 'ledger', retry: ['1h'] })
const healthy = subscribe(payments.refunded, () => {}, { subscriber: 'ledger' })
const dead = subscribe(payments.settled, lookUpVat, { subscriber: 'tax', retry: [] })
const stopped = subscribe(payments.settled, () => {}, { subscriber: 'mailer' })

test('each subscription has its row, its problems and its groups of errors, until it is repaired', async (t) => {
  const rig = await openRig(t)
  await (await rig.start({ subscriptions: [stopped] })).drain()
  const worker = await rig.start({ subscriptions: [retrying, healthy, dead] })
  for (const id of ['p1', 'p2']) await worker.emit(payments.settled, id)
  await worker.emit(payments.refunded, 'p3')
  await worker.settle()
  await worker.drain()
  await rig.sql(`
    update hf.subscription
    set declared_at = now() + case edge when 'payments>mailer' then interval '-1 hour' else interval '1 hour' end;
    update hf.outbox set created_at = now() - interval '1 hour';
    update hf.waiting_event set retrying_since = now() - interval '1 hour' where ordering_key = 'p1'`)

  assert.deepEqual(await rig.problems(), [
    'ledger<payments.settled retrying 2',
    'ledger<payments.settled stuck 1',
    'mailer<payments.settled orphaned 2',
    'tax<payments.settled failed 2',
  ])
  assert.partialDeepStrictEqual((await rig.overview()).queues, [
    { name: 'ledger<payments.refunded', backlog: { count: 0 }, scheduled: { count: 0 } },
    { name: 'ledger<payments.settled', backlog: { count: 0 }, scheduled: { count: 2 } },
    { name: 'mailer<payments.settled', backlog: { count: 2 }, scheduled: { count: 0 } },
    { name: 'tax<payments.settled', backlog: { count: 0 }, scheduled: { count: 0 } },
  ])
  assert.equal((await callConsole(rig.url, 'GET /api/errors/count')).count, 4)
  const name = 'tax<payments.settled'
  const { groups: ofTax } = await callConsole(rig.url, 'GET /api/errors', { name })
  assert.partialDeepStrictEqual(ofTax, [{ name, failed: 2, retrying: 0 }])
  assert.equal(ofTax.length, 1)
  assert.match(ofTax[0]?.message ?? '', /No VAT rate for p\d$/)
  assert.partialDeepStrictEqual(await rig.groupOf('ledger<payments.settled'), { retrying: 2 })

  // The page of dead letters has the same groups, tells dead letters from retries, and has their stacks.
  const { groups } = await callConsole(rig.url, 'GET /api/dead-letters')
  assert.deepEqual(groups.map((each) => `${each.edge} ${each.dead} of ${each.count}`).toSorted(), [
    'payments>ledger 0 of 2',
    'payments>tax 2 of 2',
  ])
  const { service, edge, cause } =
    groups.find(({ oldestId, dead: count }) => count > 0 && oldestId === ofTax[0]?.id) ??
    assert.fail()
  const selection = { service, edge, cause }
  const { letters } = await callConsole(rig.url, 'GET /api/dead-letters/preview', selection)
  assert.match(letters[0]?.history[0]?.stack ?? '', /lookUpVat/)

  await callConsole(rig.url, 'POST /api/dead-letters/redrive', selection)
  assert.partialDeepStrictEqual(
    (await callConsole(rig.url, 'GET /api/overview', { name })).queues,
    [{ name, backlog: { count: 2 } }],
  )
  assert.doesNotMatch((await rig.problems()).join(), /tax/)
})
