/** Who can read a run's output, what it keeps across cycles, and how much of it a worker holds. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TelemetryEvent, workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { z } from 'zod'
import { startHost } from '../../conformance/work-queue/rig.ts'
import { database, media } from '../jobs/rig.ts'
import { openApplication } from '../client/rig.ts'
import { collect, openWatchRig, textOf } from './rig.ts'

const common = { name: 'chat', input: z.int(), id: () => 'a', output: z.string() }

test('output-outlives-its-cycle: a reader gets the chunks of every cycle, from every position', async () => {
  await using rig = await openWatchRig()
  const chat = workflow({
    ...common,
    async run(w, turn) {
      await w.step('speak', ({ write, attempt }) => {
        // The second cycle replaces its own chunks, and the third has none.
        if (turn !== 2) for (const part of [turn, attempt]) write(String(part))
        if (turn === 1 && attempt === 1) throw new Error('The connection was reset.')
      })
      return turn < 3 ? w.again(turn + 1) : undefined
    },
  })
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 0)
  const live = collect(rig.client.workflows.watch(chat, 'a'))
  await rig.time.advanceThrough(live.ended)

  assert.equal(live.text(), '011231')
  for (const [index, { position: after }] of live.events.entries()) {
    const rest = collect(rig.client.workflows.watch(chat, 'a', { after }))
    await rig.time.advanceThrough(rest.ended)
    assert.equal(textOf([...live.events.slice(0, index + 1), ...rest.events]), '011231', after)
  }
})

test('a new cycle deletes the output that is older than the retention, and resets no reader', async () => {
  await using rig = await openWatchRig()
  const chat = workflow({
    ...common,
    retention: '3s',
    async run(w, turn) {
      await w.step('speak', ({ write }) => write(String(turn)))
      await w.sleep('pause', turn < 3 ? '2s' : '1d')
      return w.again(turn + 1)
    },
  })
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 0)
  const leave = new AbortController()
  const read = () => collect(rig.client.workflows.watch(chat, 'a', { signal: leave.signal }))
  const live = read()
  await rig.time.advanceUntil(() => live.text().endsWith('3'))
  const late = read()
  await rig.time.advanceUntil(() => late.text().endsWith('3'))
  leave.abort()
  await Promise.allSettled([live.ended, late.ended])

  assert.deepEqual([live.text(), late.text()], ['0123', '23'])
})

test('unsaved-output-is-bounded: too much output fails the attempt, even if the step catches that', async () => {
  await using rig = await openWatchRig()
  const chunk = 'x'.repeat(16_382)
  const refusals: string[] = []
  const chat = workflow({
    ...common,
    // An asynchronous schema reaches the limit after a quarter of the bytes.
    output: z.string().refine(async () => true),
    run: (w) =>
      w.step('copy', ({ write, attempt }) => {
        try {
          for (let count = attempt === 1 ? 2_000 : 100; count > 0; count -= 1) write(chunk)
        } catch (error) {
          refusals.push(String(error))
        }
        return attempt
      }),
  })
  const worker = await rig.addWorker({ workflows: [chat] })
  let statements = 0
  worker.intercept = (text, send) => {
    if (text.includes('workflow_output (run')) statements += 1
    return send()
  }
  await rig.workflows.start(chat, 0)
  const ended = rig.client.workflows.wait(chat, 'a', { timeout: '1m' })
  await rig.time.advanceThrough(ended)

  assert.match(refusals.join(), /67108864 bytes of output that are not saved yet/)
  assert.equal((await ended)?.result, 2)
  assert.equal(statements, 4, 'each statement has at most 32 of the 100 chunks')
})

test('the chunks that a step has replaced do not count toward the limit of the cycle', async () => {
  await using rig = await openWatchRig()
  const chat = workflow({
    ...common,
    async run(w) {
      await w.sleep('start', '1s')
      await w.step('speak', ({ write }) => write('b'), { retry: ['1ms'] })
    },
  })
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 0)
  await rig.db.query(`
    insert into hf.workflow_output (run, number, step, data)
    select id, 100000, 'other', '"a"' from hf.job`)
  const live = collect(rig.client.workflows.watch(chat, 'a'))
  await rig.time.advanceThrough(live.ended)

  assert.equal(live.text(), 'ab')
})

test('chunks that a step writes after it has returned are reported once', async () => {
  await using rig = await openWatchRig()
  const chat = workflow({
    ...common,
    run: (w) =>
      w.step('speak', ({ write }) => {
        void rig.time.sleep(100).then(() => ['a', 'b'].forEach((each) => write(each)))
      }),
  })
  const telemetry: TelemetryEvent[] = []
  const declared = service(media, database, { workflows: [chat], handlers: {} })
  await startHost(declared, rig.time.createProcess(), telemetry)
  await rig.workflows.start(chat, 0)
  await rig.time.advanceUntil(() => telemetry.some(({ type }) => type === 'error'))

  const errors = telemetry.flatMap((each) => (each.type === 'error' ? [String(each.error)] : []))
  assert.equal(errors.length, 1)
  assert.match(errors.join(), /step 'speak' has called `write` after it returned/)
})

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
