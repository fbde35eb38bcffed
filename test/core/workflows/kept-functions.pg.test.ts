/**
 * When a worker replays a function that it could have kept. `cost-of-waits.pg.test.ts` tests that it usually does not.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test, type TestContext } from 'node:test'
import { startWorker, type Workflow, workflow } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

const task = { name: 'task', input: z.string(), id: (id: string) => id, events: { go: z.null() } }

/** It is large enough to leave the run's row. */
const large = (): string => 'x'.repeat(7_000)

async function start(
  t: TestContext,
  declared: Workflow<string>,
  options: Pick<Parameters<typeof startWorker>[0], 'around'> = {},
) {
  const worker = await startWorker({
    ...options,
    workflows: [declared],
    lease: '5m',
    environment: { DATABASE_URL: await freshPostgresUrl('workflows') },
    onLog() {},
  })
  t.after(() => worker.drain())
  await worker.workflows.start(declared, 'a')
  await worker.settle()
  return worker
}

test('kept-functions-equal-a-replay: a retry does not see what the failed attempt has changed', async (t) => {
  const declared = workflow({
    ...task,
    async run(w) {
      const messages = [await w.step('first', large)]
      return w.step('second', ({ attempt, retryAfter }) => {
        messages.push('question')
        return attempt === 1 ? retryAfter('100ms') : messages.length
      })
    },
  })
  const worker = await start(t, declared)

  assert.equal((await worker.workflows.wait(declared, 'a'))?.result, 2)
})

test('kept-functions-equal-a-replay: a function that has gone on by itself is replayed', async (t) => {
  let endRace: ((value: string) => void) | undefined
  const declared = workflow({
    ...task,
    async run(w) {
      await w.step('first', large)
      const stray = new Promise<string>((resolve) => (endRace = resolve))
      return Promise.race([stray, w.wait('go', 'go', { timeout: '1h' }).then(() => 'event')])
    },
  })
  const worker = await start(t, declared)

  endRace?.('stray')
  await worker.workflows.send(declared, 'a', 'go', null)

  assert.equal((await worker.workflows.wait(declared, 'a'))?.result, 'event')
})

test('attempts-inherit-no-context: a step after a wait runs inside the current call of `around`', async (t) => {
  const storage = new AsyncLocalStorage<{ isOpen: boolean }>()
  const declared = workflow({
    ...task,
    async run(w) {
      await w.step('first', large)
      await w.wait('go', 'go', { timeout: '1h' })
      return w.step('second', () => storage.getStore()?.isOpen)
    },
  })
  const worker = await start(t, declared, {
    async around({ step }, run) {
      if (step !== undefined) return run()
      const resource = { isOpen: true }
      await storage.run(resource, run)
      resource.isOpen = false
    },
  })

  await worker.workflows.send(declared, 'a', 'go', null)

  assert.equal((await worker.workflows.wait(declared, 'a'))?.result, true)
})
