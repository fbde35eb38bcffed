/**
 * Work that makes several calls finishes under a limit, or runs again until the override has ended.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, workflow, subscribe } from 'holdfast'
import { type Call, command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { type OverrideOptions, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sleep } from '../../../dev/sim/small-system.ts'
import { byLevel } from '../../../support/level.ts'

const Plan = z.enum([
  'three',
  'thirty',
  'parallel',
  'text first',
  'text elsewhere',
  'text wrapped',
  'text slowly',
])
const Work = z.object({ plan: Plan })
const Nothing = z.object({})
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const desk = contract('desk', {
  enqueue: command({ input: Work }),
  announce: command({ input: Work }),
  start: command({ input: Work }),
  step: command({ input: Work }),
  announced: event({ payload: Work }),
})
const sms = contract('sms', { send: command({ input: Nothing }) })
const crm = contract('crm', { find: query({ input: Nothing, output: z.boolean() }) })
const agent = contract('agent', {
  notify: command({ input: Nothing, idempotencyKey: () => 'one' }),
})
const toSms = edge(sms, { deadline: '2s', only: 'all' })
const toCrm = edge(crm, { deadline: '2s', only: 'all' })
const toAgent = edge(agent, { deadline: '5s', only: 'all' })

const counts = { texts: 0, finds: 0, finished: 0 }

async function follow(plan: z.infer<typeof Plan>, call: Call): Promise<void> {
  if (plan === 'text elsewhere') await call(toAgent.notify, {})
  if (plan === 'text first') await call(toSms.send, {})
  if (plan === 'text slowly') await call(toSms.send, {}).then(() => sleep(8_500))
  if (plan === 'text wrapped')
    await follow('text first', call).catch((cause: unknown) => {
      throw new Error('the customer was not found', { cause })
    })
  if (plan === 'parallel') await Promise.all([1, 2, 3].map(() => call(toCrm.find, {})))
  const lengths: Partial<Record<typeof plan, number>> = { three: 3, thirty: 30, 'text first': 1 }
  for (let index = 0; index < (lengths[plan] ?? 0); index += 1) await call(toCrm.find, {})
}

const work = job(desk, database, {
  name: 'work',
  input: Work,
  timeout: '10s',
  retry: { maxAttempts: 2 },
  async run({ input, call, complete }) {
    await follow(input.plan, call)
    return complete(() => void (counts.finished += 1))
  },
})

const inform = workflow(desk, database, {
  name: 'inform',
  input: Work,
  id: () => 'one',
  async run(w) {
    await w.call('notify', toAgent.notify, {}, { pivot: true })
    await w.transaction('finish', () => void (counts.finished += 1))
  },
})

const stepwise = workflow(desk, database, {
  name: 'stepwise',
  input: Work,
  id: () => 'one',
  async run(w, { plan }) {
    await w.step('follow', ({ call }) => follow(plan, call), { pivot: true })
    await w.transaction('finish', () => void (counts.finished += 1))
  },
})

const office = system('office', {
  services: [
    service(desk, database, {
      uses: [toSms, toCrm, toAgent],
      jobs: [work],
      workflows: [inform, stepwise],
      handlers: {
        start: async ({ input, workflows }) => void (await workflows.start(inform, input)),
        step: async ({ input, workflows }) => void (await workflows.start(stepwise, input)),
        enqueue: async ({ input, jobs }) => void (await jobs.enqueue(work, input)),
        announce: ({ input, emit }) => emit.announced(input),
      },
    }),
    service(agent, database, {
      uses: [toSms, toCrm],
      subscriptions: [
        subscribe(desk.announced, {
          prepare: ({ event: { plan }, call }) => follow(plan, call),
          run: () => void (counts.finished += 1),
        }),
      ],
      handlers: { notify: { prepare: ({ call }) => follow('text first', call), run: () => {} } },
    }),
    service(sms, database, { handlers: { send: () => void (counts.texts += 1) } }),
    service(crm, database, {
      handlers: {
        find: {
          async prepare() {
            counts.finds += 1
            await sleep(20)
          },
          run: () => true,
        },
      },
    }),
  ],
})

/** Returns the counts shortly before the override expires and at the end, and what the checks found. */
async function runUnder(
  target: string,
  options: Omit<OverrideOptions, 'for'>,
  operation: 'enqueue' | 'announce' | 'start' | 'step',
  plan: z.infer<typeof Plan>,
  { times = 1, seconds = 20 } = {},
) {
  let during = counts
  const { violations } = await simulate(office, {
    seeds: 1,
    faults: [],
    async workload(w) {
      Object.assign(counts, { texts: 0, finds: 0, finished: 0 })
      const expiry = w.override(target, { ...options, for: `${seconds + 10}s` })
      await w.sleep('5s')
      for (let index = 0; index < times; index += 1) await w.client(desk)[operation]({ plan })
      await w.sleep(`${seconds}s`)
      during = { ...counts }
      await expiry
    },
  })
  return { during, after: { ...counts }, found: violations.map(({ detail }) => detail) }
}

for (const [operation, caller, pushTarget] of [
  ['enqueue', 'desk', 'desk>crm'],
  ['announce', 'agent', 'crm'],
] as const) {
  // A push checks each kind of work and each kind of target once.
  for (const target of byLevel({ push: [pushTarget], full: [`${caller}>crm`, 'crm'] })) {
    test(`${operation}: three calls in a row finish under a rate of ${target}, which holds on average`, async () => {
      const { during, found } = await runUnder(target, { rate: 0.2 }, operation, 'three', {
        times: 8,
        seconds: 50,
      })
      assert.deepEqual(found, [])
      assert.ok(during.finished >= 3, `${during.finished} finished`)
      assert.equal(during.finds, 3 * during.finished, 'no call was wasted')
      assert.ok(during.finds <= 50 * 0.2 + 3, `${during.finds} calls`)
    })

    test(`${operation}: parallel calls finish under a concurrency of ${target}`, async () => {
      const { during, found } = await runUnder(target, { concurrency: 1 }, operation, 'parallel')
      assert.deepEqual([during, found], [{ texts: 0, finds: 3, finished: 1 }, []])
    })
  }
}

test('a job with more calls than it can borrow finishes after the rate has ended', async () => {
  const { during, after, found } = await runUnder('desk>crm', { rate: 1 }, 'enqueue', 'thirty')
  assert.deepEqual([during.finished, after.finished, found], [0, 1, []])
})

for (const [operation, target] of [
  ['announce', 'agent>crm'],
  ['enqueue', 'desk>crm'],
  ['step', 'desk>crm'],
] as const) {
  test(`paused-work-does-not-start: ${operation} waits until the pause of ${target} has ended`, async () => {
    const { during, after, found } = await runUnder(
      target,
      { pause: true },
      operation,
      'text first',
    )
    assert.deepEqual(during, { texts: 1, finds: 0, finished: 0 })
    assert.deepEqual([after, found], [{ texts: 2, finds: 1, finished: 1 }, []])
  })
}

for (const [operation, plan, target] of [
  ['announce', 'text wrapped', 'crm'],
  ['enqueue', 'text wrapped', 'crm'],
  ['enqueue', 'text elsewhere', 'crm'],
  ['start', 'text elsewhere', 'crm'],
] as const) {
  test(`${operation}, ${plan}: work runs again while ${target} is paused, and then finishes once`, async () => {
    const { during, after, found } = await runUnder(target, { pause: true }, operation, plan)
    assert.ok(during.texts > 1, 'the command without a key is repeated, as in an outage')
    assert.deepEqual([during.finds, during.finished], [0, 0])
    assert.deepEqual([after.finds, after.finished, found], [1, 1, []])
  })
}

test('a slow prepare phase does not time out and repeat because it waited for its turn', async () => {
  const target = 'agent<desk.announced'
  const { after, found } = await runUnder(target, { concurrency: 1 }, 'announce', 'text slowly', {
    times: 4,
    seconds: 50,
  })
  assert.deepEqual([after, found], [{ texts: 4, finds: 0, finished: 4 }, []])
})
