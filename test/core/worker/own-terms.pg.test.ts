/**
 * The users of the library have never read about services, so its errors and logs do not mention them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  connect,
  event,
  events,
  isHoldfastError,
  job,
  startWorker,
  subscribe,
  workflow,
} from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

const FOREIGN_TERMS = /service|contract|\bedges?\b/i

const fail = (): never => assert.fail('broken')
const retry = { maxAttempts: 1 }
const users = events('users', { joined: event({ payload: z.string() }) })
const welcome = job({ name: 'welcome', input: z.email(), retry, run: fail })
const onboard = workflow({
  name: 'onboard',
  id: () => 'ada',
  run: (w) => w.step('mail', fail, { retry }),
})
const greet = subscribe(users.joined, fail, { subscriber: 'mail', retry })

test('the log of failing work of each kind', async () => {
  const lines: string[] = []
  const write = (message: string, fields: object): void =>
    void lines.push(JSON.stringify({ message, ...fields }))
  const worker = await startWorker({
    jobs: [welcome],
    workflows: [onboard],
    subscriptions: [greet],
    environment: { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_LEVEL: 'debug' },
    logger: { debug: write, info: write, warn: write, error: write },
  })

  try {
    await worker.jobs.enqueue(welcome, 'ada@example.com')
    await worker.workflows.start(onboard, undefined)
    await worker.emit(users.joined, 'ada')
    await worker.settle()
    await eventually(() => lines.some((line) => line.includes('dead-lettered')))
  } finally {
    await worker.drain()
  }

  for (const name of ['welcome', 'onboard', 'users>mail'])
    assert.ok(
      lines.some((line) => line.includes(name) && line.includes('broken')),
      name,
    )
  assert.deepEqual(
    lines.filter((line) => FOREIGN_TERMS.test(line)),
    [],
  )
})

test('the errors of common mistakes', async (t) => {
  const environment = { DATABASE_URL: await freshPostgresUrl() }
  const client = connect({ environment })
  t.after(() => client.close())
  const start = (options: object) => startWorker({ jobs: [welcome], environment, ...options })
  const mistakes: readonly (() => unknown)[] = [
    () => job({ name: 'has a space', run() {} }),
    () => events('users', { joined: 1 as never }),
    () => start({ jobs: [] }),
    () => start({ jobs: [welcome, job({ name: 'welcome', run() {} })] }),
    () => start({ jobs: [onboard] }),
    () => start({ jobs: [undefined] }),
    () => start({ subscriptions: [users.joined] }),
    () => start({ subscriptions: [greet, greet] }),
    () => start({ port: 80 }),
    () => start({ environment: {} }),
    () => start({ environment: { DATABASE_URL: 'mysql://localhost' } }),
    () => start({ environment: { DATABASE_URL: `${environment.DATABASE_URL}_missing` } }),
    () => start({ environment: { ...environment, HOLDFAST_DB_POOL_SIZE: 'many' } }),
    () => start({ environment: { ...environment, HOLDFAST_ADMIN_PORT: '0' } }),
    () => client.jobs.enqueue(welcome, 'no address'),
    () => client.emit(users.joined, 'nobody has subscribed'),
    () => client.emit(users.joined, 1 as never),
  ]

  for (const mistake of mistakes)
    await assert.rejects(
      async () => mistake(),
      (error) => {
        assert.ok(isHoldfastError(error) && error.code !== 'HF_DB_STATEMENT_FAILED')
        assert.doesNotMatch(`${error.message} ${error.fix}`, FOREIGN_TERMS)
        return true
      },
      String(mistake),
    )
})
