/**
 * Tests the compiler's messages for likely mistakes with jobs, workflows, streams and authorization. Each case
 * changes one part of a program that compiles.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findCompileErrors } from '../support/compile.ts'

const SHOWN_LENGTH = 200

const VALID = `
import { event, type HandlerExecutor, job, type JobOptions, schedule, type Schema, startWorker, subscribe, withPrepare, workflow } from 'holdfast'
import { command, contract, type Contract, query, requirePrincipal, service, sql } from 'holdfast/services'
import { stream } from 'holdfast/event-sourcing'
import { serverSentEvents, watchJob, watchWorkflow } from 'holdfast/http'
import { jwt } from 'holdfast/jwt'
import { z } from 'zod'

const Id = z.object({ orderId: z.string() })
const Order = Id.extend({ customerId: z.string(), cents: z.int(), note: z.string().optional() })
const orderingKey = ({ orderId }: { orderId: string }) => orderId
const shop = contract('shop', {
  place: command({ input: Order, output: z.string(), http: { route: 'POST /orders' } }),
  pay: command({ input: Id }),
  total: query({ input: Order, output: z.int(), http: { route: 'GET /total' } }),
  notices: query({ input: Id, output: serverSentEvents(z.object({ text: z.string() })), http: { route: 'GET /notices' } }),
  progress: query({ input: Id, output: serverSentEvents(z.object({ done: z.int() })), refuses: { notFound: Id }, http: { route: 'GET /progress' } }),
  tokens: query({ input: Id, output: serverSentEvents(z.object({ token: z.string() })), http: { route: 'GET /tokens' } }),
  placed: event({ payload: Order, orderingKey }),
  paid: event({ payload: Id, orderingKey }),
  shipped: event({ payload: Id }),
}, { principal: z.object({ id: z.string(), roles: z.array(z.string()) }) })
const database = sql({ migrations: 'migrations' })

const welcome = job({
  name: 'welcome',
  input: z.object({ email: z.string() }),
  retry: { maxAttempts: 3 },
  run: async ({ input }) => { console.log(input.email) },
})
const invoice = job(shop, database, {
  name: 'invoice',
  input: Order,
  result: z.object({ url: z.string(), pages: z.int() }),
  timeout: '2h',
  concurrency: { max: 5 },
  async run({ input, complete }) {
    if (input.cents === 0) return { url: '', pages: 0 }
    return complete(async ({ emit }) => {
      emit.shipped(input)
      return { url: input.orderId, pages: 1 }
    })
  },
})
const checkout = workflow(shop, database, {
  name: 'checkout',
  input: Order,
  id: (order) => order.orderId,
  events: { approved: z.object({ approver: z.string() }) },
  output: z.object({ token: z.string() }),
  async run(w, order) {
    const charge = await w.step('charge', async () => ({ chargeId: 'c' }), { timeout: '1m' })
    await w.step('think', ({ write }) => write({ token: charge.chargeId }))
    await w.wait('approval', 'approved', { timeout: '3d' })
    await w.sleep('pause', '1d')
    await w.child('mail', welcome, { email: order.customerId })
    return { receipt: charge.chargeId }
  },
})
const ledger = stream('ledger', {
  events: [shop.placed, shop.paid],
  initial: () => ({ balance: 0 }),
  evolve: (state, { type, data }) => {
    if (type === 'placed') return { balance: state.balance + data.cents }
    return state
  },
})
const purge = schedule({ name: 'purge', cron: '@daily', run: async ({ tx }) => { await tx.query('select') } })
const onPaid = subscribe(shop.paid, async ({ tx, event }) => { await tx.query('select $1', [event.orderId]) })

export const declareJob = <S extends Schema>(schema: S, run: NonNullable<JobOptions<Contract, HandlerExecutor, S, S, Schema<never>>['run']>) =>
  job({ name: 'generic', input: schema, result: schema, run })

const worker = await startWorker({ jobs: [welcome] })
await worker.jobs.enqueue(welcome, { email: 'ada' })

service(shop, database, {
  jobs: [welcome, invoice],
  workflows: [checkout],
  streams: [ledger],
  schedules: [purge],
  subscriptions: [onPaid],
  authenticate: jwt(),
  authorize: { place: 'authenticated', total: ({ principal, input }) => principal.id === input.customerId, notices: 'authenticated', progress: 'anyone', tokens: 'anyone' },
  handlers: {
    async place({ input, jobs, workflows, streams, push, principal }) {
      const { orderId, customerId } = input
      await jobs.enqueue(invoice, { orderId, customerId, cents: 1 }, { delay: '1h' })
      await workflows.start(checkout, { orderId, customerId, cents: 2 })
      await streams.append(ledger, orderId, { type: 'placed', data: { orderId, customerId, cents: 3 } }, { expectedVersion: 0 })
      push.notices(requirePrincipal(principal).id, { text: 'Placed' })
      return (await workflows.get(checkout, orderId))?.result?.receipt ?? ''
    },
    pay: withPrepare(async ({ input }) => input.orderId, async ({ prepared, workflows }) => { await workflows.send(checkout, prepared, 'approved', { approver: 'ada' }) }),
    total: async ({ input, streams }) => (await streams.read(ledger, input.orderId)).state.balance,
    notices: ({ input }) => ({ channel: input.orderId }),
    async progress({ input, refuse }) {
      if (input.orderId === '') return refuse.notFound(input)
      return watchJob(invoice, input.orderId, ({ progress }) => ({ done: progress?.done ?? 0 }))
    },
    tokens: ({ input }) => watchWorkflow(checkout, input.orderId),
  },
})
`

/** `lines` is the number of lines with an error. It is 1 unless a second one follows from the mistake. */
type Mistake = readonly [
  name: string,
  valid: string | RegExp,
  invalid: string,
  text: string,
  lines?: 2,
]

const MISTAKES: readonly Mistake[] = [
  ['a missing field in enqueue', 'customerId, cents: 1', 'cents: 1', "'customerId' is missing"],
  ['a misspelled field in enqueue', "{ email: 'ada' }", "{ mail: 'ada' }", "'mail'"],
  ['an unknown option of enqueue', "delay: '1h'", "runAt: '1h'", "'runAt'"],
  ['a workflow in enqueue', 'enqueue(invoice', 'enqueue(checkout', "'Workflow<"],
  ['an unknown option of a job', "timeout: '2h'", 'retries: 3', "'retries'"],
  ['a number as retry', '{ maxAttempts: 3 }', '3', "'Retry'"],
  ['a string as concurrency', '{ max: 5 }', "'5'", 'QueueConcurrency'],
  ['tx in a job', 'run({ input, complete })', 'run({ input, complete, tx })', "'tx'"],
  ['a missing field in a result', ', pages: 0', '', 'result.pages is missing', 2],
  ['a wrong type in a result', 'pages: 0', "pages: '0'", 'result.pages has the wrong type', 2],

  ['a missing field in start', 'customerId, cents: 2', 'cents: 2', "'customerId' is missing"],
  ['a job in start', 'start(checkout', 'start(invoice', "'Job<"],
  ['a workflow without id', 'id: (order) => order.orderId,', '', "'id' is missing", 2],
  ['a misspelled field in a workflow', 'order.customerId', 'order.customer', "'customer'"],
  ['an unknown option of a step', "timeout: '1m'", 'retries: 3', "'retries'"],
  [
    'a Set from a step',
    "'c' }), { timeout: '1m' })",
    "'c', seen: new Set() })); charge.seen.has(1)",
    'NotStorable<"convert it to plain data',
  ],
  ['a wait for an unknown event', "'approval', 'approved'", "'approval', 'approve'", '"approve"'],
  ['a wait without a timeout', "{ timeout: '3d' }", '{}', "'timeout' is missing"],
  ['a missing field in send', "{ approver: 'ada' }", '{}', "'approver' is missing"],
  ["a misspelled field of a run's result", 'result?.receipt', 'result?.recipe', "'recipe'"],

  ['a misspelled channel', '{ channel:', '{ chanel:', 'notices: return { channel: string }'],
  ['a bare channel', '({ channel: input.orderId })', 'input.orderId', '{ channel: string }'],
  ['a wrong field in push', "{ text: 'Placed' }", "{ message: 'Placed' }", "'message'"],
  [
    'a wrong event in watchJob',
    '({ done: progress',
    '({ percent: progress',
    'event.done is missing',
  ],
  [
    'other chunks in watchWorkflow',
    'Events(z.object({ token:',
    'Events(z.object({ delta:',
    'event.delta is missing',
  ],
  ['an event that the stream does not declare', "type: 'placed'", "type: 'shipped'", '"shipped"'],
  ['a missing field in append', 'customerId, cents: 3', 'cents: 3', "'customerId' is missing"],
  ['a missing expectedVersion', '{ expectedVersion: 0 }', '{}', "'expectedVersion' is missing"],

  ['a missing authorize', / {2}authorize: .*/, '', 'needs `authorize`'],
  ['a missing rule', "place: 'authenticated', ", '', "'place' is missing"],
  ['a rule for no operation', 'authorize: {', "authorize: { cancel: 'anyone',", "'cancel'"],
  ['an unknown rule', "place: 'authenticated'", "place: 'public'", '"public"'],
  ['a wrong field of the principal', 'principal.id ===', 'principal.userId ===', "'userId'"],
  ['a contract without a principal', /, \{ principal: z.*/, ')', 'ContractNeedsAPrincipal'],
  ['a missing handler', / {4}pay: withPrepare.*/, '', "'pay' is missing"],
]

const MESSAGES = `
import { generateText, type ModelMessage } from 'ai'
import type { WorkflowSteps } from 'holdfast'

declare const w: WorkflowSteps
const messages: ModelMessage[] = []
const reply = await w.step('ask', async () => (await generateText({ model: 'a', messages })).response.messages)
messages.push(...reply)
messages.push(...(reply as ModelMessage[]))
`

const errors = findCompileErrors('feature-mistakes', {
  'valid.ts': VALID,
  'messages.ts': MESSAGES,
  ...Object.fromEntries(
    MISTAKES.map(([, valid, invalid], index) => [`${index}.ts`, VALID.replace(valid, invalid)]),
  ),
  // A mistake can leave a name unused.
}).filter(({ message }) => !message.startsWith('TS6133'))

test('a schedule and a subscription that are declared outside of their service compile', () => {
  assert.deepEqual(
    errors.filter(({ file }) => file === 'valid.ts'),
    [],
  )
})

test('the error for messages that can contain bytes has one line, and its cast compiles', () => {
  const found = errors.filter(({ file }) => file === 'messages.ts')

  assert.deepEqual(
    found.map(({ line }) => line),
    [8],
  )
  assert.match(found[0]?.message ?? '', /^.{1,150}cast the array.{1,100}$/)
})

for (const [index, [name, , , text, count = 1]] of MISTAKES.entries()) {
  test(`the first error for ${name} says ${text}`, () => {
    const found = errors.filter(({ file }) => file === `${index}.ts`)
    const { message = '(no error)' } = found[0] ?? {}

    assert.ok(message.slice(0, SHOWN_LENGTH).includes(text), message)
    assert.equal(new Set(found.map(({ line }) => line)).size, count, JSON.stringify(found))
  })
}
