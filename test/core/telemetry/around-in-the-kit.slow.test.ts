/** The test kit runs `around` as a worker does, in virtual time. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { job } from 'holdfast'

test('a job waits for a hook that hangs, and then runs once inside it', async () => {
  const tenants = new AsyncLocalStorage<string | undefined>()
  const seen: (string | undefined)[] = []
  const letter = job({ name: 'letter', run: () => void seen.push(tenants.getStore()) })
  let calls = 0
  await using kit = await startTestSystem(
    { jobs: [letter] },
    {
      around: ({ tenant }, run) =>
        (calls += 1) === 1 ? new Promise(() => {}) : tenants.run(tenant, run),
    },
  )

  await kit.jobs.enqueue(letter, undefined, { tenant: 'acme' })
  await kit.advance('4s')
  assert.deepEqual(seen, [])
  await kit.advance('10s')

  assert.deepEqual(seen, ['acme'])
})
