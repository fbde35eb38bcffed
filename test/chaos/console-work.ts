/** Leaves work of every kind in a database, with a secret in every kind of payload, and stops its worker. */
import assert from 'node:assert/strict'
import { event, events, job, schedule, startWorker, subscribe, workflow } from 'holdfast'
import pg from 'pg'
import { z } from 'zod'
import { eventually } from '../support/eventually.ts'

/** It has only letters, so that no grouping of errors replaces a part of it. */
export const SECRET = 'swordfish'

/** Masks treat numbers differently from text. */
export const SECRET_NUMBER = 987_654_321_987

/** Each place at which a payload enters. Its secret is `swordfish-KIND`. */
export const SECRET_KINDS = [
  'abort',
  'cause',
  'checkpoint',
  'child',
  'child-run',
  'chunk',
  'dead-letter',
  'early-event',
  'error',
  'event',
  'event-key',
  'failure',
  'field',
  'input',
  'item',
  'key',
  'ordering-key',
  'pending-event',
  'progress',
  'result',
  'run-key',
  'run-result',
  'schedule',
  'stack',
  'step',
  'step-error',
  'step-progress',
  'subscriber-error',
] as const

const secret = (kind: (typeof SECRET_KINDS)[number]) => `${SECRET}-${kind}`
const value = (kind: (typeof SECRET_KINDS)[number]) => ({
  text: secret(kind),
  [secret('field')]: SECRET_NUMBER,
})
const input = z.looseObject({ text: z.string(), outcome: z.string().optional() })

/** Throws an error with a secret in its message, in its cause and in a frame of its stack. */
function explode(kind: (typeof SECRET_KINDS)[number]): never {
  const throwError = (): never => {
    throw new Error(secret(kind), { cause: new Error(secret('cause')) })
  }
  return Object.defineProperty(throwError, 'name', { value: secret('stack') })()
}

export const letter = job({
  name: 'letter',
  input,
  retry: ['1h'],
  checkpoint: input,
  result: input,
  key: ({ outcome }) => `${secret('key')} ${outcome}`,
  concurrency: { maxPerKey: 1 },
  rate: { maxPerKey: 100, per: '1h' },
  breaker: { failures: 100, cooldown: '1h' },
  async run({ input: { outcome }, fail, progress, transaction }) {
    await transaction(({ saveCheckpoint }) => saveCheckpoint(value('checkpoint')))
    progress({ done: 1, total: 2, message: secret('progress') })
    if (outcome === 'retry') explode('error')
    return outcome === 'fail' ? fail(secret('failure')) : value('result')
  },
})

const parcel = workflow({
  name: 'parcel',
  input,
  id: ({ outcome = 'none' }) => outcome,
  run: (w, given) => w.step('pack', () => given),
})

const order = workflow({
  name: 'order',
  input,
  id: ({ outcome = 'none' }) => outcome,
  key: () => secret('run-key'),
  output: input,
  events: { approved: input, unread: input },
  async run(w, { outcome }) {
    await w.step('number', () => SECRET_NUMBER)
    await w.step('report', ({ progress, write }) => {
      progress({ done: 1, total: 2, message: secret('step-progress') })
      write(value('chunk'))
    })
    await w.step('reserve', () => value('step'), { compensate() {} })
    await w.wait('approval', 'approved', { timeout: '1h' })
    if (outcome === 'child') await w.child('child', letter, { ...value('child'), outcome: 'fail' })
    if (outcome === 'succeed') {
      await w.child('parcel', parcel, { ...value('child-run'), outcome })
      await w.fanOut('letters', letter, { items: [value('item')] })
    }
    if (outcome === 'abort') w.abort(secret('abort'))
    await w.step(
      'pay',
      () => {
        if (outcome !== 'succeed') explode('step-error')
      },
      { retry: outcome === 'fail' ? [] : ['1h'] },
    )
    return value('run-result')
  },
})

const { placed } = events('orders', {
  placed: event({ payload: input, orderingKey: () => secret('ordering-key') }),
})
const failing = () => explode('subscriber-error')
const billing = subscribe(placed, failing, { subscriber: 'billing', retry: [] })
const mailing = subscribe(placed, failing, { subscriber: 'mailing', retry: ['1h'] })

/** The subscription whose event is still being retried, after its bug was fixed. */
export const fixedMailing = subscribe(placed, () => {}, { subscriber: 'mailing' })

const nightly = schedule({ name: 'nightly', cron: '0 0 1 1 *', run() {} })

/** Returns the IDs of the jobs named `letter` and of the runs of `order`. */
export async function plantWork(
  url: string,
): Promise<{ jobs: string[]; runs: string[]; event: string }> {
  const pool = new pg.Pool({ connectionString: url })
  const worker = await startWorker({
    jobs: [letter],
    workflows: [order, parcel],
    subscriptions: [billing, mailing],
    schedules: [nightly],
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
  })
  try {
    const runs = ['fail', 'retry', 'abort', 'succeed', 'cancel', 'child']
    const jobs = []
    for (const outcome of runs) {
      const given = { ...value('input'), outcome }
      jobs.push(
        (await worker.jobs.enqueue(letter, given, { uniqueKey: `${secret('key')}-${outcome}` })).id,
      )
      await worker.workflows.start(order, given)
      await worker.workflows.send(order, outcome, 'unread', value('pending-event'))
      await worker.workflows.send(order, outcome, 'approved', value('event'), {
        idempotencyKey: secret('event-key'),
      })
    }
    await worker.workflows.send(order, 'unstarted', 'approved', value('early-event'))
    await worker.jobs.schedule(letter, 'yearly', { input: value('schedule'), cron: '0 0 1 1 *' })
    await worker.emit(placed, value('dead-letter'))
    await worker.settle()
    await worker.workflows.cancel(order, 'cancel')
    await worker.settle()
    const [dead] = await eventually(async () => {
      const { rows } = await pool.query(
        `select event_id from hf.waiting_event where status in ('parked', 'failed')`,
      )
      assert.equal(rows.length, 1)
      return rows
    })
    return { jobs, runs, event: dead.event_id }
  } finally {
    await worker.drain()
    await pool.end()
  }
}
