/**
 * An override for one user does not hold up the broker's queues, which all users share.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { simulate, type WorkloadContext } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sleep } from '../../../dev/sim/small-system.ts'

const principal = z.object({ id: z.string() })
const Work = z.object({ ms: z.int() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const desk = contract(
  'desk',
  {
    announce: command({ input: Work.extend({ count: z.int() }) }),
    announced: event({ payload: Work }),
    find: query({ input: Work, output: z.boolean() }),
  },
  { principal },
)
const toDesk = edge(desk, { deadline: '2s', only: ['find'] })
const deskService = service(desk, database, {
  handlers: {
    announce({ input: { count, ms }, emit }) {
      for (let index = 0; index < count; index += 1) emit.announced({ ms })
    },
    find: () => true,
  },
})

const SUBSCRIPTION = 'agent<desk.announced'
const seen = { running: 0, peak: 0, finished: [] as number[] }

async function run(
  transport: 'broker' | 'http',
  workload: (w: WorkloadContext) => Promise<void>,
): Promise<void> {
  const subscription = subscribe(
    desk.announced,
    {
      async prepare({ event: work, call }) {
        seen.running += 1
        seen.peak = Math.max(seen.peak, seen.running)
        await sleep(work.ms)
        seen.running -= 1
        await call(toDesk.find, work)
      },
      run: ({ event: { ms } }) => void seen.finished.push(ms),
    },
    { transport, concurrency: 64 },
  )
  const agent = service(contract('agent', {}, { principal }), database, {
    uses: [toDesk],
    handlers: {},
    subscriptions: [subscription],
  })
  const { violations } = await simulate(system('office', { services: [deskService, agent] }), {
    seeds: 1,
    faults: [],
    broker: 'reliable',
    workload(w) {
      Object.assign(seen, { running: 0, peak: 0, finished: [] })
      return workload(w)
    },
  })
  assert.deepEqual(
    violations.map(({ detail }) => detail),
    [],
  )
}

const announce = (w: WorkloadContext, id: string, count: number, ms: number) =>
  w.client(desk, { principal: { id } }).announce({ count, ms })

for (const [transport, target, limit] of [
  ['broker', 'agent>desk', { pause: true }],
  ['http', SUBSCRIPTION, { concurrency: 1 }],
] as const) {
  test(`another user's events pass those that an override of ${target} holds (${transport})`, async () => {
    await run(transport, async (w) => {
      const expiry = w.override(target, { ...limit, tenant: 'ann', for: '15s' })
      await w.sleep('5s')
      await announce(w, 'ann', 100, 500)
      await w.sleep('2s')
      await announce(w, 'bob', 8, 1)
      await w.sleep('2s')
      assert.equal(seen.finished.filter((ms) => ms === 1).length, 8)
      await expiry
    })
    assert.equal(seen.finished.length, 108)
  })
}

test('running handlers count against a concurrency that replaces a higher one', async () => {
  await run('broker', async (w) => {
    const first = w.override(SUBSCRIPTION, { concurrency: 3, tenant: 'ann', for: '20s' })
    await w.sleep('5s')
    await announce(w, 'ann', 3, 8_000)
    await w.sleep('1s')
    const second = w.override(SUBSCRIPTION, { concurrency: 2, tenant: 'ann', for: '20s' })
    await w.sleep('5s')
    await announce(w, 'ann', 3, 500)
    await Promise.all([first, second])
  })
  assert.deepEqual([seen.peak, seen.finished.length], [3, 6])
})
