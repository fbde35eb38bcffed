/** What services store with `encryptionKeys`, and which of their features refuse the keys. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, subscribe } from 'holdfast'
import { stream } from 'holdfast/event-sourcing'
import { serverSentEvents } from 'holdfast/http'
import { command, contract, query, serve, service, sql, system } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { writeMigrations } from '../support/citus-services.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { dumpDatabase } from '../support/pg-dump.ts'

const Note = z.object({ text: z.string() })
const NOTE = '{"text":"xyzzy"}'
const environment = {
  DATABASE_URL: await freshPostgresUrl(),
  PORT: '0',
  HOLDFAST_LOG_OUTPUT: 'none',
}
const options = { environment, encryptionKeys: 'a'.repeat(64) }

const chat = contract('chat', {
  send: command({
    input: Note,
    output: Note,
    idempotencyKey: 'from-caller',
    idempotencyScope: 'service',
    http: { route: 'POST /notes' },
  }),
  notes: query({
    input: z.object({}),
    output: serverSentEvents(Note),
    http: { route: 'GET /notes' },
  }),
  sent: event({ payload: Note }),
})

test('responses, events, pushed events and the results of a batch are encrypted, and reach their readers', async (t) => {
  const received: string[] = []
  const echo = job({
    name: 'echo',
    input: Note,
    result: Note,
    batch: { run: ({ items }) => items.map(({ input }) => input) },
  })
  const services = [
    service(chat, sql(), {
      jobs: [echo],
      authorize: { send: 'anyone', notes: 'anyone' },
      handlers: {
        notes: () => ({ channel: 'all' }),
        async send({ input, emit, push, jobs }) {
          emit.sent(input)
          push.notes('all', input)
          await jobs.enqueueMany(echo, [{ input }, { input }])
          return input
        },
      },
    }),
    service(contract('archive', {}), sql(), {
      handlers: {},
      subscriptions: [
        subscribe(chat.sent, ({ event: { text }, fail }) => {
          received.push(text)
          return fail('It stays as a dead letter.')
        }),
      ],
    }),
  ]
  const running = await serve(system('shop', { services }), options)
  t.after(() => running.drain())
  const url = `${running.origin}/notes`
  const listening = await fetch(url, { headers: { accept: 'text/event-stream' } })
  const headers = { 'content-type': 'application/json', 'idempotency-key': 'k'.repeat(32) }

  for (let times = 0; times < 2; times += 1)
    assert.equal(await (await fetch(url, { method: 'POST', headers, body: NOTE })).text(), NOTE)

  let pushed = ''
  for await (const chunk of listening.body ?? [])
    if ((pushed += Buffer.from(chunk).toString()).includes(`data: ${NOTE}`)) break
  assert.match(pushed, /xyzzy/)
  const dump = await eventually(async () => {
    const text = await dumpDatabase(environment.DATABASE_URL, '--data-only')
    assert.match(text, /It stays as a dead letter/)
    assert.equal(text.match(/\.job .*'completed'/g)?.length, 2)
    return text
  })
  assert.deepEqual(received, ['xyzzy'])
  assert.doesNotMatch(dump, /xyzzy/)
})

test('a service with shards or streams refuses the keys', async () => {
  const migrations = writeMigrations('create table cart (id text primary key)')
  const shards = sharded(sql({ migrations }), { tables: { cart: 'id' }, shards: ['a'] })
  const bank = contract('bank', { noted: event({ payload: Note, orderingKey: () => 'all' }) })
  const notes = stream('notes', { events: [bank.noted], initial: () => 0, evolve: () => 0 })

  for (const refused of [
    service(contract('carts', {}), shards, { handlers: {}, shardBy: {} }),
    service(bank, sql(), { handlers: {}, streams: [notes] }),
  ])
    await assert.rejects(
      serve(system('shop', { services: [refused] }), options),
      /cannot be encrypted/,
    )
})
