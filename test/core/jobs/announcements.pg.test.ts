/**
 * A change reaches the process that waits for it through a notification. The long timers of these processes never fire, so no
 * poll and no heartbeat can deliver it instead.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { connect, job, workflow } from 'holdfast'
import { Client } from 'pg'
import { z } from 'zod'
import { Wakeup } from '../../../src/core/base/async/wakeup.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { Timers } from '../../../src/core/base/world/world.ts'
import { createHoldfast } from '../../../src/core/client/client.ts'
import { DatabaseCalls } from '../../../src/core/client/database-calls.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { ChangeFeed } from '../../../src/core/jobs/change-feed.ts'
import { EndWatcher } from '../../../src/core/operate/search/waits.ts'
import { defineWork } from '../../../src/core/runtime/work.ts'
import { launchWorker } from '../../../src/core/worker/launch-worker.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

const realWorld = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

const timersUpTo = (msMax: number): Timers => ({
  after: (ms, run) => (ms <= msMax ? nodeTimers.after(ms, run) : () => undefined),
})

const world = { ...realWorld, timers: timersUpTo(100) }

/** Starts a worker, and a client with connections of its own. `received` has every notification of the two channels. */
async function start(stack: AsyncDisposableStack, declarations: Parameters<typeof defineWork>[0]) {
  const url = await freshPostgresUrl('workflows')
  const connections = connectPostgres({ url })
  const launched = await launchWorker(defineWork(declarations), {
    world,
    connections,
    database: openDatabase(connections, realWorld),
    environment: {},
    onTelemetry: () => undefined,
    shutdownGraceMs: 0,
  })
  stack.defer(() => launched.drain())
  const observer = new Client(url)
  await observer.connect()
  stack.defer(() => observer.end())
  const received: string[] = []
  observer.on('notification', ({ channel, payload }) => received.push(`${channel} ${payload}`))
  await observer.query('listen "hf.watches"; listen "hf.changes"')
  const listening = `select from pg_stat_activity where datname = current_database() and query = 'listen "hf.watches"'`
  await eventually(async () => (await observer.query(listening)).rowCount === 1)
  const client = connect({ environment: { DATABASE_URL: url } })
  stack.defer(() => client.close())
  const database = openDatabase(connectPostgres({ url }), realWorld)
  stack.defer(() => database.close())
  const feed = new ChangeFeed({ database, world })
  const calls = new DatabaseCalls(database, 2)
  const watching = createHoldfast({
    application: undefined,
    transact: (_, work) => calls.transact(work),
    feedOf: () => feed,
    waits: { world },
  })
  return { client, watching, feed, calls, observer, received }
}

test('a cancellation reaches a running job', async () => {
  await using stack = new AsyncDisposableStack()
  const states: string[] = []
  const hang = job({
    name: 'hang',
    async run({ signal }) {
      states.push('started')
      await once(signal, 'abort')
      states.push('aborted')
    },
  })
  const { client } = await start(stack, { jobs: [hang] })
  const { id } = await client.jobs.enqueue(hang, null)
  await eventually(() => states.includes('started'))

  await client.jobs.cancel(hang, id)

  await eventually(() => states.includes('aborted'))
})

test('an event reaches a run while one of its steps runs', async () => {
  await using stack = new AsyncDisposableStack()
  const stopped = Promise.withResolvers<void>()
  stack.defer(stopped.resolve)
  const states: string[] = []
  const think = async () => (states.push('thinking'), stopped.promise)
  const agent = workflow({
    name: 'agent',
    input: z.string(),
    id: (id) => id,
    events: { warn: z.null(), stop: z.null() },
    async run(w) {
      const stop = async () => {
        // The heartbeat's first step can find the first event by chance.
        await w.wait('warn', 'warn', { timeout: '1h' })
        await w.step('hurry', () => void states.push('warned'))
        await w.wait('stop', 'stop', { timeout: '1h' })
        await w.step('note', () => (states.push('stopped'), stopped.resolve()))
      }
      await Promise.all([w.step('think', think), stop()])
    },
  })
  const { client } = await start(stack, { workflows: [agent] })
  await client.workflows.start(agent, 'a')
  await eventually(() => states.includes('thinking'))

  await client.workflows.send(agent, 'a', 'warn', null)
  await eventually(() => states.includes('warned'))
  await client.workflows.send(agent, 'a', 'stop', null)

  await eventually(() => states.includes('stopped'))
})

test('a job with a short delay starts without a regular poll', async () => {
  await using stack = new AsyncDisposableStack()
  let starts = 0
  const remind = job({ name: 'remind', run: () => void (starts += 1) })
  const { client } = await start(stack, { jobs: [remind] })

  for (const count of [1, 2]) {
    await client.jobs.enqueue(remind, null, { delay: '80ms' })

    await eventually(() => starts === count)
  }
})

test('output, progress and the end reach a watcher in another process', async () => {
  await using stack = new AsyncDisposableStack()
  let proceed = Promise.withResolvers<void>()
  const pause = () => proceed.promise.then(() => (proceed = Promise.withResolvers()))
  const chat = workflow({
    name: 'chat',
    input: z.string(),
    id: (id) => id,
    output: z.string(),
    run: (w) =>
      w.step('reply', async ({ write, progress }) => {
        await pause()
        write('token')
        await pause()
        progress({ done: 1, total: 2 })
        await pause()
      }),
  })
  const { client, watching, received } = await start(stack, { workflows: [chat] })
  await client.workflows.start(chat, 'a')
  const seen: string[] = []
  const watched = (async () => {
    for await (const event of watching.workflows.watch(chat, 'a')) seen.push(JSON.stringify(event))
  })()
  await eventually(() => received.some((each) => each.startsWith('hf.watches')))

  for (const expected of ['token', '"done":1', '"type":"end"']) {
    proceed.resolve()

    await eventually(() => seen.some((each) => each.includes(expected)), expected)
  }
  await watched
})

test('unwatched-work-is-silent: only the end of an awaited job is announced', async () => {
  await using stack = new AsyncDisposableStack()
  const proceed = Promise.withResolvers<void>()
  const work = job({
    name: 'work',
    run: ({ progress }) => proceed.promise.then(() => progress({ done: 1, total: 2 })),
  })
  const { client, feed, calls, observer, received } = await start(stack, { jobs: [work] })
  const other = await client.jobs.enqueue(work, null)
  const { id } = await client.jobs.enqueue(work, null)
  const never = { ...world, timers: timersUpTo(-1) }
  const wakeup = new Wakeup()
  stack.defer(new EndWatcher(never, calls.autocommit, () => feed).watch(['work', '', id], wakeup))
  await eventually(() => received.length > 0)
  // The first signal says that the feed has connected.
  await wakeup.wait(nodeTimers, 60_000)

  proceed.resolve()

  assert.equal(await wakeup.wait(nodeTimers, 60_000), true)
  await eventually(async () => (await client.jobs.get(work, other.id))?.status === 'completed')
  await observer.query(`notify "hf.changes", 'last'`)
  await eventually(() => received.includes('hf.changes last'))
  assert.deepEqual(received, [`hf.watches ${id} end`, `hf.changes ${id}`, 'hf.changes last'])
})
