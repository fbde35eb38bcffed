/**
 * A batch of events, a schedule and a leader lose no work when an override rejects a call after a command
 * without an idempotency key.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, schedule, subscribe, withPrepare } from 'holdfast'
import {
  type Call,
  command,
  contract,
  edge,
  query,
  type Service,
  service,
  sql,
  system,
} from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const Item = z.object({ id: z.int() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const desk = contract('desk', {
  announce: command({ input: z.object({ count: z.int() }) }),
  announced: event({ payload: Item, orderingKey: ({ id }) => `${id % 4}` }),
  text: command({ input: Item }),
  find: query({ input: Item, output: z.boolean() }),
})
const agent = contract('agent', {})
const toDesk = edge(desk, { deadline: '2s', only: ['text', 'find'] })
const base = { uses: [toDesk], handlers: {} }

const seen: Record<'texts' | 'finished', number[]> = { texts: [], finished: [] }
const range = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => from + index)

const deskService = service(desk, database, {
  handlers: {
    announce({ input, emit }) {
      for (const id of range(0, input.count)) emit.announced({ id })
    },
    text: ({ input }) => void seen.texts.push(input.id),
    find: () => true,
  },
})

async function notify(call: Call, id: number): Promise<void> {
  await call(toDesk.text, { id })
  await call(toDesk.find, { id })
}

/** Pauses `find` for 20 seconds, and returns the IDs whose work has finished, in order. */
async function runPaused(agentService: Service, options: Pick<Scenario, 'broker'> = {}) {
  Object.assign(seen, { texts: [], finished: [] })
  let result = seen
  const { violations } = await simulate(
    system('office', { services: [deskService, agentService] }),
    {
      ...options,
      seeds: 1,
      faults: [],
      async workload(w) {
        const expiry = w.override('desk.find', { pause: true, for: '20s' })
        await w.sleep('5s')
        await w.client(desk).announce({ count: 12 })
        await expiry
        await w.sleep('30s')
        if (result === seen) result = structuredClone(seen)
      },
    },
  )
  assert.deepEqual(violations, [])
  const { texts, finished } = result
  const repeated = texts.filter((id, index) => texts.indexOf(id) < index)
  assert.ok(repeated.length > 0, 'the override has made work run again')
  assert.deepEqual(
    repeated.filter((id) => !finished.includes(id)),
    [],
  )
  return finished
}

for (const transport of ['broker', 'http'] as const) {
  test(`the events of a rejected batch finish once, in order (${transport})`, async () => {
    // Each key has three events. The first passes, the second is rejected, and the third waits behind it.
    const subscription = subscribe(
      desk.announced,
      {
        prepare: async ({ event: { id }, call }) => (id < 4 ? undefined : notify(call, id)),
        run: ({ event: { id } }) => void seen.finished.push(id),
      },
      { transport },
    )
    const subscriber = service(agent, database, { ...base, subscriptions: [subscription] })
    const finished = await runPaused(subscriber, { broker: 'reliable' })
    for (const key of range(0, 4))
      assert.deepEqual(
        finished.filter((id) => id % 4 === key),
        [key, key + 4, key + 8],
      )
  })
}

test('a schedule retries its slot, and skips none', async () => {
  const scheduled = service(agent, database, {
    ...base,
    schedules: [
      schedule({
        name: 'remind',
        cron: '*/12 * * * * *',
        missed: 'all',
        run: withPrepare(
          ({ call, scheduledAt }) => notify(call, scheduledAt.getTime()),
          ({ scheduledAt }) => void seen.finished.push(scheduledAt.getTime()),
        ),
      }),
    ],
  })
  const finished = await runPaused(scheduled)
  assert.deepEqual(
    finished.map((ms) => (ms - Math.min(...finished)) / 12_000),
    range(0, finished.length),
  )
})

test('a leader repeats its round, and then continues', async () => {
  const led = service(agent, database, {
    ...base,
    leaders: [
      leader(
        'poller',
        { every: '8s', timeout: '5s', cursor: z.int(), uses: [toDesk.text, toDesk.find] },
        withPrepare(
          ({ call, cursor = 0 }) => notify(call, cursor),
          ({ cursor = 0 }) => {
            seen.finished.push(cursor)
            return cursor + 1
          },
        ),
      ),
    ],
  })
  const finished = await runPaused(led)
  assert.deepEqual(finished, range(0, finished.length))
  assert.ok(finished.includes(2), 'the leader has continued')
})
