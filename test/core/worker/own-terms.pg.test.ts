/**
 * The users of the library have never read about services, so its logs do not mention them.
 * `error-remedies.pg.test.ts` checks its errors.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, job, startWorker, subscribe, workflow } from 'holdfast'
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
