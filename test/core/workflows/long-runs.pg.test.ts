/**
 * Long runs on a worker: the limits, the check of a deploy, the worker's memory, and the pages of their steps.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, workflow } from 'holdfast'
import { z } from 'zod'
import { JournalMemory } from '../../../src/core/workflows/journal-memory.ts'
import { callConsole } from '../../console/overview/rig.ts'
import { runCli } from '../../support/command-line.ts'
import { openDeploys } from './deploy-rig.ts'
import { setLimits } from './limits.ts'

const agent = { name: 'agent', input: z.int(), id: () => 'a' }
const nothing = (): void => {}

const looping = (asks: boolean) =>
  workflow({
    ...agent,
    async run(w, from) {
      for (let turn = from; turn < 12; turn += 1) {
        if (asks && w.isNearLimit()) return w.again(turn)
        await w.step(`ask:${turn}`, () => 'x'.repeat(10_000))
        await w.transaction(`save:${turn}`, nothing)
      }
      return from
    },
  })

test('full-runs-can-be-rescued: `wait` reports the parked run, and a deploy completes it', async (t) => {
  setLimits(t, { bytes: 100_000 })
  const rig = await openDeploys(t)
  const [first, second] = [looping(false), looping(true)]
  const old = await rig.start([first])
  await old.workflows.start(first, 0, { tenant: 'acme' })

  const parked = await old.workflows.wait(first, 'a', { tenant: 'acme', timeout: '1h' })
  assert.equal(parked?.status, 'parked')
  assert.match(parked.error ?? '', /Step 'save:9' exceeds .*w\.isNearLimit/)
  await old.drain()

  const { workflows } = await rig.start([second])
  assert.equal((await workflows.wait(second, 'a', { tenant: 'acme' }))?.result, 10)
})

test('`wait` awaits the end of a parked run that has been canceled', async (t) => {
  const rig = await openDeploys(t)
  const broken = workflow({ ...agent, run: () => Promise.reject(new Error('a bug')) })
  const old = await rig.start([broken])
  await old.workflows.start(broken, 0)
  await old.workflows.wait(broken, 'a')
  await old.drain()
  const client = connect({ environment: { DATABASE_URL: rig.url } })
  t.after(() => client.close())
  const { workflows } = client

  await workflows.cancel(broken, 'a')
  const ended = workflows.wait(broken, 'a')
  await rig.start([broken])

  assert.equal((await ended)?.status, 'compensated')
})

const withLargeResult = (last: string) =>
  workflow({
    ...agent,
    id: String,
    async run(w) {
      await w.step('read', () => 'x'.repeat(800_000))
      await w.step(last, nothing)
      await w.sleep('rest', '1h')
    },
  })

test('large runs wait for memory, and a deploy checks each of them', async (t) => {
  const rig = await openDeploys(t)
  const first = withLargeResult('old')
  const grow = t.mock.method(JournalMemory.prototype, 'grow')
  const admit = t.mock.method(JournalMemory.prototype, 'admit')
  grow.mock.mockImplementationOnce(() => false, 1)
  admit.mock.mockImplementationOnce(() => false, 1)
  const worker = await rig.start([first])
  for (const id of [1, 2]) {
    await worker.workflows.start(first, id)
    await worker.workflows.wait(first, String(id), { step: 'rest' })
  }
  await worker.drain()

  assert.deepEqual(
    admit.mock.calls.map((call) => call.arguments[1] > 2_400_000),
    [false, true, true, false],
  )
  const next = withLargeResult('new')
  // A release is recognized by the text of its function.
  const changed = { ...next, run: (w: never, input: never) => next.run?.(w, input) }
  await assert.rejects(rig.start([changed]), /2 of 2 checked runs .* has the step 'old'/)
})

for (const [limit, steps, chars] of [
  ['steps', 260, 0],
  ['bytes', 6, 1_000_000],
] as const)
  test(`a page is bounded in ${limit}, and each has the step in progress`, async (t) => {
    const rig = await openDeploys(t)
    const names = Array.from({ length: steps }, (_, n) => `turn:${n}`)
    const long = workflow({
      ...agent,
      async run(w) {
        const rest = w.sleep('rest', '1h')
        await Promise.all(names.map((name) => w.step(name, () => 'x'.repeat(chars))))
        await rest
      },
    })
    const worker = await rig.start([long])
    await worker.workflows.start(long, 0)
    await worker.settle()
    const run = { service: 'worker', name: 'agent', id: 'a' }

    const latest = await callConsole(rig.url, 'GET /api/workflow', run, false)
    const before = latest.olderBefore ?? assert.fail('it has one page')
    const older = await callConsole(rig.url, 'GET /api/workflow', { ...run, before }, false)

    const [first = [], second = []] = [older, latest].map(({ timeline }) =>
      timeline.map(({ name }) => name),
    )
    assert.deepEqual([first[0], second[0], older.olderBefore], ['rest', 'rest', null])
    assert.deepEqual([...first.slice(1), ...second.slice(1)], names)
    const show = async (...flags: string[]) =>
      (
        await runCli(
          ['workflows', 'show', 'agent', 'a', ...flags],
          { DATABASE_URL: rig.url },
          'docs',
        )
      ).out
    assert.match(await show(), RegExp(`at rest  started .*Add --before ${before} `, 's'))
    assert.match(await show('--before', String(before)), /turn:0 /)
  })
