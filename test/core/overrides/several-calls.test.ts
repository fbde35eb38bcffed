/**
 * Work that makes several calls finishes under a limit, and an override does not repeat its earlier calls.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Call,
  command,
  contract,
  edge,
  event,
  job,
  query,
  saga,
  service,
  sql,
  subscribe,
  system,
} from 'holdfast'
import { type OverrideOptions, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { sleep } from '../../dev/sim/small-system.ts'

const Plan = z.enum([
  'three',
  'thirty',
  'parallel',
  'text first',
  'text late',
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
  if (plan === 'text late')
    await Promise.all([call(toCrm.find, {}), sleep(30).then(() => call(toSms.send, {}))])
  const lengths: Partial<Record<typeof plan, number>> = { three: 3, thirty: 30, 'text first': 1 }
  for (let index = 0; index < (lengths[plan] ?? 0); index += 1) await call(toCrm.find, {})
}

const work = job(desk, database, {
  name: 'work',
  input: Work,
  timeout: '10s',
  async run({ input, call, complete }) {
    await follow(input.plan, call)
    return complete(() => void (counts.finished += 1))
  },
})

const inform = saga(desk, database, {
  name: 'inform',
  state: Work,
  id: () => 'one',
  steps: (steps) => steps.pivot('notify', toAgent.notify, { input: () => ({}) }),
})

const office = system('office', {
  services: [
    service(desk, database, {
      uses: [toSms, toCrm, toAgent],
      jobs: [work],
      sagas: [inform],
      handlers: {
        start: async ({ input, sagas }) => void (await sagas.start(inform, input)),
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
  operation: 'enqueue' | 'announce' | 'start',
  plan: z.infer<typeof Plan>,
  times = 1,
) {
  let during = counts
  let errors = ''
  const { violations } = await simulate(office, {
    seeds: 1,
    faults: [],
    async workload(w) {
      Object.assign(counts, { texts: 0, finds: 0, finished: 0 })
      const expiry = w.override(target, { ...options, for: '60s' })
      await w.sleep('5s')
      for (let index = 0; index < times; index += 1) await w.client(desk)[operation]({ plan })
      await w.sleep('50s')
      during = { ...counts }
      await expiry
    },
    always: {
      async errors({ sql: run }) {
        const rows = await run(
          'desk',
          'select error from hf.job union all select last_error from hf.outbox union all select saga::text from hf.saga',
        )
        errors = JSON.stringify(rows)
      },
    },
  })
  return { during, after: { ...counts }, errors, found: violations.map(({ detail }) => detail) }
}

for (const [operation, caller] of [
  ['enqueue', 'desk'],
  ['announce', 'agent'],
] as const) {
  for (const target of [`${caller}>crm`, 'crm']) {
    test(`${operation}: three calls in a row finish under a rate of ${target}, which holds on average`, async () => {
      const { during, found } = await runUnder(target, { rate: 0.2 }, operation, 'three', 8)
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

test('a job with more calls than it can borrow waits for the rate', async () => {
  const { during, found } = await runUnder('desk>crm', { rate: 1 }, 'enqueue', 'thirty')
  assert.deepEqual([during, found], [{ texts: 0, finds: 30, finished: 1 }, []])
})

for (const target of ['desk>crm', 'crm']) {
  test(`a job that has sent a command without a key outwaits its timeout while ${target} is paused`, async () => {
    const { during, after, found } = await runUnder(
      target,
      { pause: true },
      'enqueue',
      'text first',
    )
    assert.deepEqual(during, { texts: 1, finds: 0, finished: 0 })
    assert.deepEqual([after, found], [{ texts: 1, finds: 1, finished: 1 }, []])
  })
}

for (const [operation, plan] of [
  ['announce', 'text first'],
  ['announce', 'text wrapped'],
  ['enqueue', 'text elsewhere'],
  ['start', 'text elsewhere'],
] as const) {
  test(`${operation}, ${plan}: work that cannot wait is left to an operator instead of being repeated`, async () => {
    const { after, errors } = await runUnder('crm', { pause: true }, operation, plan)
    assert.deepEqual(after, { texts: 1, finds: 0, finished: 0 })
    assert.match(errors, /HF_OVERRIDE_UNSAFE_RETRY.*agent>sms\.send/)
  })
}

for (const [operation, target] of [
  ['announce', 'agent>crm'],
  ['enqueue', 'desk>crm'],
] as const) {
  test(`${operation}: a branch sends nothing after an override has ended its run`, async () => {
    const { during, after } = await runUnder(target, { pause: true }, operation, 'text late')
    assert.deepEqual([during.texts, after.texts, after.finished], [0, 1, 1])
  })
}

test('a slow prepare phase does not time out and repeat because it waited for its turn', async () => {
  const target = 'agent<desk.announced'
  const { after, found } = await runUnder(target, { concurrency: 1 }, 'announce', 'text slowly', 4)
  assert.deepEqual([after, found], [{ texts: 4, finds: 0, finished: 4 }, []])
})

test('a deadline is refused if a retry could repeat a command one service further down', async () => {
  const { found } = await runUnder('desk>agent', { deadline: '1s' }, 'enqueue', 'text elsewhere')
  assert.match(found.join(), /can lead to sms\.send/)
})
