/**
 * `jobs.watch` and `workflows.watch`, in virtual time.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError, job, toServerSentEvents, workflow } from 'holdfast'
import { z } from 'zod'
import { range } from '../../conformance/work-queue/rig.ts'
import { byLevel } from '../../support/level.ts'
import { collect, openWatchRig, textOf } from './rig.ts'

type Rig = Awaited<ReturnType<typeof openWatchRig>>

const SECOND = 1_000

const common = { name: 'chat', input: z.string(), id: (id: string) => id, output: z.string() }

/** Writes `ab`, then `xy` in an attempt that fails, and then `cd`. */
const declareRetried = ({ time }: Rig) =>
  workflow({
    ...common,
    async run(w) {
      for (const [name, texts] of Object.entries({ first: ['ab'], second: ['xy', 'cd'] }))
        await w.step(name, async ({ write, attempt }) => {
          for (const letter of texts[attempt - 1] ?? '') {
            write(letter)
            await time.sleep(SECOND)
          }
          if (attempt < texts.length) throw new Error('The connection was reset.')
        })
      return 'done'
    },
  })

const sleeper = workflow({ ...common, run: (w) => w.sleep('idle', '1d') })

test('a retried step resets the output, and a watch resumes from every position', async () => {
  await using rig = await openWatchRig()
  const chat = declareRetried(rig)
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 'a')
  const live = collect(rig.client.workflows.watch(chat, 'a'))
  await rig.time.advanceUntil(() => live.text() === 'abxy')
  await rig.time.advanceThrough(live.ended)

  assert.equal(live.text(), 'abcd')
  assert.deepEqual(live.events.at(-1), {
    type: 'end',
    status: 'completed',
    result: 'done',
    position: 'end',
  })
  for (const [index, { position: after }] of live.events.entries()) {
    const rest = collect(rig.client.workflows.watch(chat, 'a', { after }))
    await rig.time.advanceThrough(rest.ended)
    const all = [...live.events.slice(0, index + 1), ...rest.events]
    assert.equal(textOf(all), 'abcd', `after ${after}`)
    assert.equal(all.filter(({ type }) => type === 'end').length, 1)
  }
  for (const after of ['1.2.3.4', "'", '99999999999999999999.1.1.1']) {
    const rest = collect(rig.client.workflows.watch(chat, 'a', { after }))
    await rig.time.advanceThrough(rest.ended)
    assert.deepEqual([rest.events[0]?.type, rest.text()], ['reset', 'abcd'])
  }
})

test('a job reports its progress and its result', async () => {
  await using rig = await openWatchRig()
  const build = job({
    name: 'build',
    result: z.date(),
    async run({ progress }) {
      for (const done of [1, 2]) {
        progress({ done, total: 2 })
        await rig.time.sleep(5 * SECOND)
      }
      return new Date(0)
    },
  })
  const { id } = await rig.jobs.enqueue(build, undefined, { tenant: 'acme' })
  const { events, ended } = collect(rig.client.jobs.watch(build, id))
  await rig.time.advanceUntil(() => events.length > 0)
  await rig.addWorker({ jobs: [build] })
  await rig.time.advanceThrough(ended)

  const seen = events.map((each) =>
    each.type === 'end' ? each.result : `${each.status} ${each.progress?.done}`,
  )
  assert.deepEqual(
    seen.filter((each) => each !== 'running undefined'),
    ['ready undefined', 'running 1', 'running 2', 'completed 2', new Date(0)],
  )
})

test('the work of another tenant, and work that is deleted, is not found', async () => {
  await using rig = await openWatchRig()
  const mail = job({ name: 'mail' })
  const { id } = await rig.jobs.enqueue(mail, undefined, { tenant: 'acme' })
  await rig.workflows.start(sleeper, 'a', { tenant: 'acme' })
  const watchBoth = (tenant: string) => [
    collect(rig.client.jobs.watch(mail, id, { tenant })),
    collect(rig.client.workflows.watch(sleeper, 'a', { tenant })),
  ]
  const [others, owners] = [watchBoth('evil'), watchBoth('acme')]
  await rig.time.advanceUntil(() => owners.every(({ events }) => events.length === 1))
  await rig.db.query('delete from hf.job')
  await rig.time.advanceThrough(Promise.all([...owners, ...others].map(({ ended }) => ended)))

  const notFound = { type: 'end', status: 'not-found', result: undefined, position: 'end' }
  for (const { events } of others) assert.deepEqual(events, [notFound])
  for (const { events } of owners) assert.deepEqual(events.slice(1), [notFound])
})

test('a watch that opens just before its run starts follows that run', async () => {
  await using rig = await openWatchRig()
  const chat = declareRetried(rig)
  await rig.addWorker({ workflows: [chat] })
  const early = collect(rig.client.workflows.watch(chat, 'a'))
  await rig.time.advance(100, 20)
  await rig.workflows.start(chat, 'a')
  await rig.time.advanceThrough(early.ended)

  assert.equal(early.text(), 'abcd')
})

test('a watch outlasts an outage of the database', async () => {
  await using rig = await openWatchRig()
  const chat = declareRetried(rig)
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 'a')
  const live = collect(rig.client.workflows.watch(chat, 'a'))
  await rig.time.advanceUntil(() => live.text() === 'abx')
  rig.process.outage = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'it is restarting' })
  await rig.time.advance(SECOND, 20)
  assert.equal(live.text(), 'abx')
  rig.process.outage = undefined
  await rig.time.advanceThrough(live.ended)

  assert.equal(live.text(), 'abcd')
})

test('many idle watchers cause as many statements as 50, and none once they have left', async () => {
  await using rig = await openWatchRig()
  const controller = new AbortController()
  const watches: ReturnType<typeof collect>[] = []
  const countWith = async (watchers: number): Promise<number> => {
    while (watches.length < watchers) {
      const id = String(watches.length)
      await rig.workflows.start(sleeper, id)
      watches.push(collect(rig.client.workflows.watch(sleeper, id, { signal: controller.signal })))
    }
    await rig.time.advanceUntil(() => watches.every(({ events }) => events.length > 0))
    await rig.time.advance(SECOND)
    rig.traffic.statements = 0
    await rig.time.advance(100, 20)
    return rig.traffic.statements
  }

  const few = await countWith(50)
  assert.ok(few > 0)
  assert.equal(await countWith(byLevel({ push: 500, full: 5_000 })), few)
  controller.abort()
  await Promise.all(watches.map(({ ended }) => ended))
  assert.equal(await countWith(0), 0)
})

test('watch-reads-one-page-ahead: a response reads only as fast as its client, until that leaves', async () => {
  await using rig = await openWatchRig()
  const chat = workflow({
    ...common,
    async run(w) {
      await w.step('model', ({ write }) => range(100).forEach(() => write('x'.repeat(10_000))))
      await w.sleep('idle', '1d')
    },
  })
  await rig.addWorker({ workflows: [chat] })
  await rig.workflows.start(chat, 'a')
  await rig.time.advance(SECOND, 2)
  const open = () => toServerSentEvents(rig.client.workflows.watch(chat, 'a'))
  const { body } = await rig.time.advanceThrough(open())
  const countStatements = async (): Promise<number> => {
    rig.traffic.statements = 0
    await rig.time.advance(SECOND, 3)
    return rig.traffic.statements
  }
  assert.equal(await countStatements(), 0)

  const reader = body?.getReader() ?? assert.fail()
  let bytes = 0
  const read = async (): Promise<void> => {
    for (let next = await reader.read(); !next.done; next = await reader.read())
      bytes += next.value.length
  }
  const reading = read()
  await rig.time.advanceUntil(() => bytes > 1_000_000)
  assert.ok((await countStatements()) > 0)
  await reader.cancel()
  await reading
  assert.equal(await countStatements(), 0)
})

/** The first seven rows end at once, and each of the others ten seconds after the one before it. */
const row = job({
  name: 'row',
  input: z.int(),
  run({ input, attempt, retryAfter, fail }) {
    if (input === 0) return fail('It is empty.')
    return input >= 7 && attempt === 1 ? retryAfter((input - 6) * 10_000) : undefined
  },
})

const ITEMS = {
  array: range(10),
  function: ({ after = -1 }: { readonly after: number | undefined }) => range(10).slice(after + 1),
}

for (const [kind, items] of Object.entries(ITEMS))
  test(`a fan-out over an ${kind === 'array' ? kind : 'open list'} counts its ended children`, async () => {
    await using rig = await openWatchRig()
    const load = workflow({
      name: 'load',
      input: z.string(),
      id: (id) => id,
      async run(w, id) {
        if (id === 'own') w.progress({ done: 1 })
        await w.fanOut('rows', row, { items, maxFailures: Infinity })
      },
    })
    await rig.addWorker({ jobs: [row], workflows: [load] })
    for (const id of ['a', 'own']) await rig.workflows.start(load, id)
    await rig.time.advance(1_000, 4)
    assert.deepEqual((await rig.workflows.get(load, 'a'))?.progress, { done: 7, total: 10 })
    assert.deepEqual((await rig.workflows.get(load, 'own'))?.progress, { done: 1 })

    const { events, ended } = collect(rig.client.workflows.watch(load, 'a'))
    await rig.time.advanceThrough(ended)
    const counts = events.flatMap((each) => (each.type === 'progress' ? each.progress?.done : []))
    assert.deepEqual([...new Set(counts)], [7, 8, 9, 10])
  })
