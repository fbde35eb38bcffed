import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

test('the test kit runs work with `encryptionKeys`, and stores it encrypted', async () => {
  const echo = job({
    name: 'echo',
    input: z.string(),
    result: z.string(),
    run: ({ input }) => input,
  })
  await using app = await startTestSystem(
    { jobs: [echo] },
    { encryptionKeys: async () => 'a'.repeat(64) },
  )
  const { id } = await app.jobs.enqueue(echo, 'xyzzy')

  assert.equal((await app.jobs.wait(echo, id))?.result, 'xyzzy')
  await assert.rejects(app.jobs.list(echo, { input: 'xyzzy' }), /cannot compare encrypted inputs/)
})
