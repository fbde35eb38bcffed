/**
 * Tests that a generated workload sends the messages of a topic, and compares the state that a compensation leaves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  command,
  contract,
  edge,
  external,
  service,
  sql,
  subscribe,
  system,
  topic,
  workflow,
} from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { stub } from 'holdfast-dev/testing'
import { z } from 'zod'

const database = sql({ migrations: new URL('./rooms/', import.meta.url) })

test('a subscription to a topic gets messages, which take effect once under faults', async () => {
  const doors = contract('doors', {
    opened: topic('opened', { payload: z.object({ name: z.string() }) }),
  })
  const hotel = service(contract('hotel', {}), database, {
    handlers: {},
    subscriptions: [
      subscribe(doors.opened, async ({ tx, event }) => {
        await tx.query('update rooms set visits = visits + 1 where name = $1', [event.name])
      }),
    ],
  })

  const { violations, exercised } = await simulate(
    system('hotel', { services: [hotel], external: [external(doors)] }),
    { seeds: 2 },
  )

  assert.deepEqual(violations, [])
  assert.ok(exercised?.operations?.['hotel<doors.opened'])
  assert.ok(exercised.checks?.['effects'])
})

const bank = contract('bank', {
  charge: command({
    input: z.object({}),
    refuses: { declined: z.object({}) },
    idempotencyKey: 'from-caller',
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),
})

for (const [left, expected] of [
  ['free', /^$/],
  ['held', /nothing has undone its write to hotel\.rooms/],
] as const)
  test(`a compensation that leaves a room ${left} is ${left === 'free' ? 'no' : 'a'} finding`, async () => {
    const toBank = edge(bank, { only: 'all', deadline: '2s' })
    const hotel = contract('hotel', {
      book: command({ input: z.object({}), idempotencyKey: 'from-caller' }),
    })
    const set = 'update rooms set status = $1'
    const booking = workflow(hotel, database, {
      name: 'booking',
      input: z.string(),
      id: (id) => id,
      async run(w) {
        await w.transaction('hold', async ({ tx }) => void (await tx.query(set, ['held'])), {
          compensate: ({ tx }) => tx.query(set, [left]),
        })
        await w.call('charge', toBank.charge, {}, { pivot: true })
      },
    })
    const own = service(hotel, database, {
      uses: [toBank],
      workflows: [booking],
      handlers: {
        book: async ({ workflows }) => void (await workflows.start(booking, crypto.randomUUID())),
      },
    })
    const options = {
      seeds: 2,
      onlyStage: 'compensations',
      stubs: { bank: stub(bank, { handlers: { charge: () => undefined } }) },
    }

    const { violations } = await simulate(
      system('hotel', { services: [own], external: [external(bank)] }),
      options,
    )

    assert.match(violations[0]?.detail ?? '', expected)
  })
