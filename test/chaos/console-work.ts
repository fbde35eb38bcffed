/** Leaves work of every kind in a database, with a secret in every kind of payload, and stops its worker. */
import assert from 'node:assert/strict'
import { event, job, schedule, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import pg from 'pg'
import { z } from 'zod'
import { eventually } from '../support/eventually.ts'

/** It has only letters, so that no grouping of errors replaces a part of it. */
export const SECRET = 'swordfish'

/** Masks treat numbers differently from text. */
export const SECRET_NUMBER = 987_654_321_987

const secret = (kind: string) => `${SECRET}-${kind}`
const value = (kind: string) => ({ text: secret(kind), [secret('field')]: SECRET_NUMBER })
const input = z.looseObject({ text: z.string(), outcome: z.string().optional() })

const letter = job({
  name: 'letter',
  input,
  retry: ['1h'],
  checkpoint: input,
  result: input,
  key: ({ text, outcome }) => `${text} ${outcome}`,
  concurrency: { maxPerKey: 1 },
  async run({ input: { outcome }, fail, progress, transaction }) {
    await transaction(({ saveCheckpoint }) => saveCheckpoint(value('checkpoint')))
    progress({ done: 1, total: 2, message: secret('progress') })
    if (outcome === 'retry') throw new Error(secret('error'), { cause: new Error(secret('cause')) })
    return outcome === 'fail' ? fail(secret('failure')) : value('result')
  },
})

const order = workflow({
  name: 'order',
  input,
  id: ({ outcome = 'none' }) => outcome,
  events: { approved: input, unread: input },
  async run(w, { outcome }) {
    await w.step('number', () => SECRET_NUMBER)
    await w.step('reserve', () => value('step'), { compensate() {} })
    await w.wait('approval', 'approved', { timeout: '1h' })
    if (outcome === 'child') await w.child('child', letter, { ...value('child'), outcome: 'fail' })
    if (outcome === 'abort') w.abort(secret('abort'))
    await w.step(
      'pay',
      () => {
        if (outcome !== 'succeed') throw new Error(secret('step-error'))
      },
      { retry: outcome === 'fail' ? [] : ['1h'] },
    )
    return value('run-result')
  },
})

const { placed } = contract('orders', {
  placed: event({ payload: input, orderingKey: ({ text }) => text }),
})
const billing = subscribe(
  placed,
  () => {
    throw new Error(secret('subscriber-error'))
  },
  { subscriber: 'billing', retry: [] },
)
const nightly = schedule({ name: 'nightly', cron: '0 0 1 1 *', run() {} })

/** Returns the IDs of the jobs named `letter` and of the runs of `order`. */
export async function plantWork(
  url: string,
): Promise<{ jobs: string[]; runs: string[]; event: string }> {
  const pool = new pg.Pool({ connectionString: url })
  const worker = await startWorker({
    jobs: [letter],
    workflows: [order],
    subscriptions: [billing],
    schedules: [nightly],
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
  })
  try {
    const runs = ['fail', 'retry', 'abort', 'succeed', 'cancel', 'child']
    const jobs = []
    for (const outcome of runs) {
      const given = { ...value('input'), outcome }
      jobs.push(
        (await worker.jobs.enqueue(letter, given, { uniqueKey: secret(`key-${outcome}`) })).id,
      )
      await worker.workflows.start(order, given)
      await worker.workflows.send(order, outcome, 'unread', value('pending-event'))
      await worker.workflows.send(order, outcome, 'approved', value('event'))
    }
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
