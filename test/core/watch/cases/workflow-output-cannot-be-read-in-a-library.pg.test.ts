/**
 * A step could `write`, but only a route of a service could read the chunks.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { openApplication } from '../../client/rig.ts'
import { collect } from '../rig.ts'

const chat = workflow({
  name: 'chat',
  input: z.string(),
  id: (id) => id,
  events: { never: z.null() },
  output: z.string(),
  async run(w, id) {
    await w.step('model', ({ write }) => ['alpha', 'beta', 'gamma'].forEach((each) => write(each)))
    if (id === 'endless') await w.wait('idle', 'never', { timeout: '1d' })
  },
})

test('a worker and a process without one read the output, until they are closed', async () => {
  await using app = await openApplication()
  const worker = await app.startWorker({ workflows: [chat] })
  const client = app.connect()
  for (const id of ['a', 'endless']) await client.workflows.start(chat, id)

  for (const { workflows } of [client, worker]) {
    const { ended, text } = collect(workflows.watch(chat, 'a'))
    await ended
    assert.equal(text(), 'alphabetagamma')
  }
  for (const [{ workflows }, close] of [
    [client, () => client.close()],
    [worker, () => worker.drain()],
  ] as const)
    await assert.rejects(
      async () => {
        for await (const _ of workflows.watch(chat, 'endless')) await close()
      },
      { code: 'HF_DRAINING' },
    )
})
