/**
 * An override does not repeat a command without an idempotency key in a batch of events, a schedule or a leader.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Call,
  command,
  contract,
  edge,
  event,
  HoldfastError,
  leader,
  query,
  schedule,
  type Service,
  service,
  sql,
  subscribe,
  system,
  withPrepare,
} from 'holdfast'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sleep } from '../../dev/sim/small-system.ts'

const Item = z.object({ id: z.int() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const desk = contract('desk', {
  announce: command({ input: z.object({ count: z.int() }) }),
  announced: event({ payload: Item, orderingKey: ({ id }) => `${id % 20}` }),
  posted: event({ payload: Item }),
  text: command({ input: Item }),
  find: query({ input: Item, output: z.boolean() }),
})
const agent = contract('agent', {})
const clerk = contract('clerk', {
  notify: command({ input: Item, idempotencyKey: ({ id }) => `${id}` }),
})
const toDesk = edge(desk, { deadline: '2s', only: ['text', 'find'] })
const base = { uses: [toDesk], handlers: {} }

const seen: Record<'texts' | 'finished', number[]> = { texts: [], finished: [] }
const range = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => from + index)

const deskService = service(desk, database, {
  handlers: {
    announce({ input, emit }) {
      for (const id of range(0, input.count)) emit.announced({ id })
      for (const id of range(0, 12)) emit.posted({ id })
    },
    text: ({ input }) => void seen.texts.push(input.id),
    find: () => true,
  },
})

async function notify(call: Call, id: number): Promise<void> {
  await call(toDesk.text, { id })
  await call(toDesk.find, { id })
}

/** Pauses `find` for 30 seconds. Returns the IDs that were seen until 15 seconds after that, sorted. */
async function runPaused(agentService: Service, options: Pick<Scenario, 'broker'> = {}) {
  Object.assign(seen, { texts: [], finished: [] })
  let result: typeof seen | undefined
  await simulate(system('office', { services: [deskService, agentService] }), {
    ...options,
    seeds: 1,
    faults: [],
    async workload(w) {
      const expiry = w.override('desk.find', { pause: true, for: '30s' })
      await w.sleep('5s')
      await w.client(desk).announce({ count: 60 })
      await expiry
      await w.sleep('15s')
      result ??= {
        texts: seen.texts.toSorted((a, b) => a - b),
        finished: seen.finished.toSorted((a, b) => a - b),
      }
      // Otherwise the simulator would wait for the events behind the dead letters.
      throw new Error('the observation has ended')
    },
  })
  return result ?? assert.fail('the workload did not finish')
}

for (const ack of ['broker', 'end-to-end'] as const) {
  test(`the events of a failed batch are not prepared twice, and keep their order (ack: ${ack})`, async () => {
    // Each key has three events. The first passes, the second is stopped, and the third waits behind it.
    const subscription = subscribe(
      desk.announced,
      {
        prepare: async ({ event: { id }, call }) => (id < 20 ? undefined : notify(call, id)),
        run: ({ event: { id } }) => void seen.finished.push(id),
      },
      { ack },
    )
    const subscriber = service(agent, database, { ...base, subscriptions: [subscription] })
    assert.deepEqual(await runPaused(subscriber, { broker: 'reliable' }), {
      texts: range(20, 40),
      finished: range(0, 20),
    })
  })
}

for (const [name, ack, options] of [
  ['no broker', 'end-to-end', {}],
  ['ack: end-to-end', 'end-to-end', { broker: 'reliable' }],
  ['ack: broker', 'broker', { broker: 'reliable' }],
] as const) {
  test(`an event that hangs does not repeat the stopped events of its batch (${name})`, async () => {
    const subscription = subscribe(
      desk.posted,
      {
        prepare: ({ event: { id }, call }) => (id === 0 ? sleep(60_000) : notify(call, id)),
        run: () => {},
      },
      { ack },
    )
    const subscriber = service(agent, database, { ...base, subscriptions: [subscription] })
    assert.deepEqual((await runPaused(subscriber, options)).texts, range(1, 12))
  })
}

test('a schedule does not retry the slot, and runs later slots after the override', async () => {
  const scheduled = service(agent, database, {
    ...base,
    schedules: [
      schedule(
        'remind',
        { cron: '*/12 * * * * *' },
        withPrepare(
          ({ call, slot }) => notify(call, slot.getTime()),
          ({ slot }) => void seen.finished.push(slot.getTime()),
        ),
      ),
    ],
  })
  const { texts, finished } = await runPaused(scheduled)
  assert.deepEqual(texts, [...new Set(texts)])
  assert.ok(texts.length > finished.length, 'the override has stopped a slot')
  assert.equal(finished.at(-1), texts.at(-1))
})

test('a leader waits at the rejected call for longer than its timeout, and can then still read', async () => {
  const led = service(agent, database, {
    ...base,
    leaders: [
      leader(
        'poller',
        { every: '8s', timeout: '5s', cursor: z.int(), uses: [toDesk.text, toDesk.find] },
        withPrepare(
          async ({ call, cursor = 0, read }) => {
            await notify(call, cursor)
            await read((tx) => tx.query('select 1'))
          },
          ({ cursor = 0 }) => {
            seen.finished.push(cursor)
            return cursor + 1
          },
        ),
      ),
    ],
  })
  const { texts, finished } = await runPaused(led)
  assert.deepEqual(texts, finished)
  assert.ok(finished.includes(2), 'the leader has continued')
})

test('an outage for some events of a message does not run its stopped events again', async () => {
  const failures = new Map<number, number>()
  const subscription = subscribe(desk.posted, {
    async prepare({ event: { id }, call }) {
      if (id < 8) return notify(call, id)
      failures.set(id, (failures.get(id) ?? 0) + 1)
      if ((failures.get(id) ?? 0) <= 3)
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'an outage' })
    },
    run: ({ event: { id } }) => void seen.finished.push(id),
  })
  const subscriber = service(agent, database, { ...base, subscriptions: [subscription] })
  assert.deepEqual(await runPaused(subscriber, { broker: 'reliable' }), {
    texts: range(0, 8),
    finished: range(8, 12),
  })
})

test('a leader stops if its callee cannot safely start again', async () => {
  const toClerk = edge(clerk, { deadline: '5s', only: 'all' })
  const led = service(clerk, database, {
    uses: [toDesk, toClerk],
    handlers: { notify: { prepare: ({ call, input }) => notify(call, input.id), run: () => {} } },
    leaders: [
      leader(
        'poller',
        { every: '8s', cursor: z.int(), uses: [toClerk.notify] },
        withPrepare(
          ({ call, cursor = 0 }) => call(toClerk.notify, { id: cursor }),
          ({ cursor = 0 }) => cursor + 1,
        ),
      ),
    ],
  })
  assert.deepEqual((await runPaused(led)).texts, [0, 1])
})
