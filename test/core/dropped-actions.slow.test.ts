/**
 * A function that looks like an action either acts, or fails its caller if its value is dropped.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { job, type JobContext, type SqlExecutor, workflow } from 'holdfast'
import { command, contract, query, service, system, withCalls } from 'holdfast/services'
import { serverSentEvents, watchJob } from 'holdfast/http'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { byId, database, Id, log } from './workflows/kit.ts'

const refusing = { input: Id, refuses: { no: Id } } as const
const bank = contract('bank', {
  pay: command(refusing),
  read: query({ ...refusing, output: z.string() }),
  gather: query({ ...refusing, output: z.string() }),
  enqueue: command({ input: Id }),
  start: command({ input: Id }),
  watch: query({ input: Id, output: serverSentEvents(Id), http: { route: 'GET /jobs/:id' } }),
})

type Context = JobContext<typeof bank, SqlExecutor, string, void, never>
const pay = ({ complete }: Context) => complete(({ tx }) => log(tx, 'paid'))

/** Each drops one value, and returns the other. */
const ENDINGS: Readonly<Record<string, (context: Context) => unknown>> = {
  '`fail`': ({ fail }) => void fail('fraud'),
  '`complete`': (context) => void pay(context),
  '`retryAfter`': ({ retryAfter }) => void retryAfter('1h'),
  '`fail` before `complete`': (context) => [context.fail('fraud'), pay(context)][1],
  '`retryAfter` before `complete`': (context) => [context.retryAfter('1h'), pay(context)][1],
  '`complete` before another': (context) => [pay(context), pay(context)][1],
  '`fail` inside `complete`': ({ complete, fail }) =>
    complete(({ tx }) => log(tx, 'paid').then(() => void fail('fraud'))),
}

const transfer = job(bank, database, {
  name: 'transfer',
  input: z.string(),
  run: (context) => ENDINGS[context.input]?.(context) as undefined,
})

const payout = workflow(bank, database, {
  ...byId,
  name: 'payout',
  async run(w, { id }) {
    if (id === 'again') void w.again({ id })
    else void w.transaction('check', ({ tx }) => log(tx, 'checked'))
    await w.transaction('pay', ({ tx }) => log(tx, 'paid'))
  },
})

const bankService = service(bank, database, {
  jobs: [transfer],
  workflows: [payout],
  authorize: { watch: 'anyone' },
  handlers: {
    pay: ({ tx, input, refuse }) => log(tx, 'paid').then(() => void refuse.no(input)),
    read: ({ input, refuse }) => refuse.no(input) && 'secret',
    gather: withCalls(async ({ input, refuse }) => refuse.no(input) && 'secret'),
    enqueue: async ({ jobs, input }) => void (await jobs.enqueue(transfer, input.id)),
    start: async ({ workflows, input }) => void (await workflows.start(payout, input)),
    // @ts-expect-error -- the compiler rejects this mistake too
    watch: ({ input }) => void watchJob(transfer, input.id, () => input),
  },
})

const app = await startTestSystem(system('bank', { services: [bankService] }))
const client = app.client(bank)
after(() => app.stop())

const NOT_REFUSED = /called `refuse` but did not return/

const CASES: readonly (readonly [string, () => Promise<unknown>, RegExp])[] = [
  ['`refuse` of a command', () => client.pay({ id: 'a' }), NOT_REFUSED],
  ['`refuse` of a query', () => client.read({ id: 'a' }), NOT_REFUSED],
  ['`refuse` of a query with calls', () => client.gather({ id: 'a' }), NOT_REFUSED],
  ...Object.keys(ENDINGS).map((id): (typeof CASES)[number] => [
    id,
    () => client.enqueue({ id }),
    /must return the value of `complete`, `fail` or `retryAfter`/,
  ]),
  ['`again`', () => client.start({ id: 'again' }), /`again` is not awaited/],
  ['`watchJob`', () => app.fetch('/jobs/a'), /a channel must be/],
]

for (const [name, act, message] of CASES)
  test(`a dropped ${name} is an error, and nothing is committed`, async () => {
    await app.reset()
    await assert.rejects(
      act().then(() => app.settle()),
      message,
    )
    assert.deepEqual(await app.sql('bank')`select line from log`, [])
  })

test('a dropped step acts', async () => {
  await app.reset()
  await client.start({ id: 'step' })
  await app.settle()
  assert.deepEqual(await app.sql('bank')`select line from log order by line`, [
    { line: 'checked' },
    { line: 'paid' },
  ])
})
