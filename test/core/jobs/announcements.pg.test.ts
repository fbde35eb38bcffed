/**
 * A change reaches the process that waits for it through a notification. The long timers of these processes never fire, so no
 * poll and no heartbeat can deliver it instead.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, test } from 'node:test'
import { connect, job, subscribe, workflow } from 'holdfast'
import { Client } from 'pg'
import { z } from 'zod'
import { Wakeup } from '../../../src/core/base/async/wakeup.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { Timers } from '../../../src/core/base/world/world.ts'
import { createHoldfast } from '../../../src/core/client/client.ts'
import { DatabaseCalls } from '../../../src/core/client/database-calls.ts'
import type { ConnectionPool } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { ChangeFeed } from '../../../src/core/jobs/change-feed.ts'
import { EndWatcher } from '../../../src/core/operate/search/waits.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { cancelSelectedRun } from '../../../src/core/operate/workflows/end-run.ts'
import { defineWork } from '../../../src/core/runtime/work.ts'
import { launchWorker } from '../../../src/core/worker/launch-worker.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { orders } from '../events/library/orders.ts'

const realWorld = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

const timersUpTo = (msMax: number): Timers => ({
  after: (ms, run) => (ms <= msMax ? nodeTimers.after(ms, run) : () => undefined),
})

const withoutPolls = { ...realWorld, timers: timersUpTo(100) }

const withoutTimers = { ...realWorld, timers: timersUpTo(-1) }

/** Makes a pool lose the notifications for which `isLost` returns true. */
function losing(pool: ConnectionPool, isLost: () => boolean): ConnectionPool {
  const listen = pool.listen?.bind(pool) ?? assert.fail()
  pool.listen = (channel, onNotification) =>
    listen(channel, (payload) => (isLost() ? undefined : onNotification(payload)))
  return pool
}

/** Starts a worker, and a client with connections of its own. `received` has every notification of the two channels. */
async function start(
  stack: AsyncDisposableStack,
  declarations: Parameters<typeof defineWork>[0],
  { world = withoutPolls, isLost = (): boolean => false } = {},
) {
  const url = await freshPostgresUrl('workflows')
  const connections = losing(connectPostgres({ url }), isLost)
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
  const database = openDatabase(losing(connectPostgres({ url }), isLost), realWorld)
  stack.defer(() => database.close())
  const feed = new ChangeFeed({ database, world })
  const calls = new DatabaseCalls(database, 2)
  const lookups = { count: 0 }
  const watching = createHoldfast({
    readByIndex(_, work) {
      lookups.count += 1
      return work(calls.byIndex)
    },
    application: undefined,
    transact: (_, work) => calls.transact(work),
    feedOf: () => feed,
    // Without polls, the clock must not make one due either.
    waits: { world: world === withoutPolls ? { ...world, clock: new ManualWorld().clock } : world },
  })
  return { url, client, watching, lookups, database, feed, calls, observer, received }
}

const TOKENS = 10

const byId = { input: z.string(), id: (id: string) => id }

/** Returns a job that runs until it is canceled. */
const hanging = (states: string[]) =>
  job({
    name: 'hang',
    async run({ signal }) {
      states.push('started')
      await once(signal, 'abort')
      states.push('aborted')
    },
  })

test('a cancellation reaches a running job', async () => {
  await using stack = new AsyncDisposableStack()
  const states: string[] = []
  const hang = hanging(states)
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

test('a run with a short delay starts without a regular poll', async () => {
  await using stack = new AsyncDisposableStack()
  const started: string[] = []
  const remind = workflow({
    ...byId,
    name: 'remind',
    run: (w, id) => w.step('note', () => void started.push(id)),
  })
  const { client } = await start(stack, { workflows: [remind] })

  for (const id of ['a', 'b']) {
    await client.workflows.start(remind, id, { delay: '80ms' })

    await eventually(() => started.includes(id))
  }
})

test('the end of a child reaches its parent while another step runs', async () => {
  await using stack = new AsyncDisposableStack()
  const done = Promise.withResolvers<void>()
  let hasContinued = false
  const fetch = job({ name: 'fetch', run: () => undefined })
  const agent = workflow({
    ...byId,
    name: 'agent',
    async run(w) {
      const delegate = async () => {
        // The heartbeat's first step can find the first end by chance.
        for (const name of ['first', 'second', 'third']) await w.child(name, fetch, null)
        await w.step('note', () => ((hasContinued = true), done.resolve()))
      }
      await Promise.all([w.step('think', () => done.promise), delegate()])
    },
  })
  const { client } = await start(stack, { jobs: [fetch], workflows: [agent] })
  stack.defer(done.resolve)

  await client.workflows.start(agent, 'a')

  await eventually(() => hasContinued)
})

test("an operator's cancellation of a run reaches its running child job", async () => {
  await using stack = new AsyncDisposableStack()
  const states: string[] = []
  const hang = hanging(states)
  const parent = workflow({ ...byId, name: 'parent', run: (w) => w.child('wait', hang, null) })
  const { client, database } = await start(stack, { jobs: [hang], workflows: [parent] })
  await client.workflows.start(parent, 'a')
  await eventually(() => states.includes('started'))

  await cancelSelectedRun(operatorStore(database), { name: 'parent', id: 'a' })

  await eventually(() => states.includes('aborted'))
})

test('the cancellation of a job that no worker has reaches its watcher', async () => {
  await using stack = new AsyncDisposableStack()
  const later = job({ name: 'later', run: () => undefined })
  const { client, watching, received } = await start(stack, { jobs: [later] })
  const { id } = await client.jobs.enqueue(later, null, { delay: '1h' })
  const events = Array.fromAsync(watching.jobs.watch(later, id))
  await eventually(() => received.includes(`hf.watches ${id}`))

  await client.jobs.cancel(later, id)

  assert.partialDeepStrictEqual((await events).at(-1), { type: 'end', status: 'canceled' })
  await eventually(() => received.includes('hf.changes '))
})

test('an event reaches its subscriber from a client, and from the transaction of an application', async () => {
  await using stack = new AsyncDisposableStack()
  const seen: number[] = []
  const note = subscribe(orders.placed, ({ event }) => void seen.push(event.n), {
    subscriber: 'audit',
  })
  const { client, observer } = await start(stack, { jobs: [hanging([])], subscriptions: [note] })

  for (const n of [1, 2]) {
    await client.emit(orders.placed, { id: 'a', n })
    await eventually(() => seen.includes(n))
  }
  await observer.query('begin')
  await client.in(observer).emit(orders.placed, { id: 'a', n: 3 })
  await observer.query('commit')

  await eventually(() => seen.includes(3))
})

test('late-request-gets-a-response: an end just before the request is announced', async () => {
  await using stack = new AsyncDisposableStack()
  const work = job({ name: 'work', run: () => undefined })
  const { client, observer, received } = await start(stack, { jobs: [work] })
  const { id } = await client.jobs.enqueue(work, null)
  await eventually(async () => (await client.jobs.get(work, id))?.status === 'completed')

  await observer.query(`notify "hf.watches", '${id} end'`)

  await eventually(() => received.includes(`hf.changes ${id}`))
})

test('a client listens on DATABASE_LISTEN_URL while it waits', async () => {
  await using stack = new AsyncDisposableStack()
  const hang = hanging([])
  const { url, observer } = await start(stack, { jobs: [hang] })
  const environment = { DATABASE_URL: url, DATABASE_LISTEN_URL: `${url}?application_name=direct` }
  const client = connect({ environment })
  stack.defer(() => client.close())
  const { id } = await client.jobs.enqueue(hang, null)

  const ended = client.jobs.wait(hang, id)

  const listening = `select from pg_stat_activity
    where datname = current_database() and application_name = 'direct' and query = 'listen "hf.changes"'`
  await eventually(async () => (await observer.query(listening)).rowCount === 1)
  await client.jobs.cancel(hang, id)
  assert.equal((await ended)?.status, 'canceled')
})

test('each token costs its watcher one lookup', async () => {
  await using stack = new AsyncDisposableStack()
  const proceed = Promise.withResolvers<void>()
  let writeToken: ((token: string) => void) | undefined
  const chat = workflow({
    ...byId,
    name: 'chat',
    output: z.string(),
    run: (w) => w.step('reply', ({ write }) => ((writeToken = write), proceed.promise)),
  })
  const { client, watching, lookups } = await start(stack, { workflows: [chat] })
  stack.defer(proceed.resolve)
  await client.workflows.start(chat, 'a')
  await eventually(() => writeToken !== undefined)
  const events = watching.workflows.watch(chat, 'a')[Symbol.asyncIterator]()
  await events.next()
  const before = lookups.count

  for (let token = 0; token < TOKENS; token += 1) {
    const next = events.next()
    writeToken?.(String(token))
    assert.partialDeepStrictEqual((await next).value, { type: 'output', value: String(token) })
  }

  // The feed's connection and its request can each cause one more.
  assert.ok(lookups.count - before <= TOKENS + 2, `${lookups.count - before} lookups`)
  await events.return?.()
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
  const wakeup = new Wakeup()
  stack.defer(
    new EndWatcher(withoutTimers, calls.autocommit, () => feed).watch(
      ['work', '', id],
      wakeup,
      true,
    ),
  )
  await eventually(() => received.length > 0)

  proceed.resolve()

  assert.equal(await wakeup.wait(nodeTimers, 60_000), true)
  await eventually(async () => (await client.jobs.get(work, other.id))?.status === 'completed')
  await observer.query(`notify "hf.changes", 'last'`)
  await eventually(() => received.includes('hf.changes last'))
  assert.deepEqual(received, [`hf.watches ${id} end`, `hf.changes ${id}`, 'hf.changes last'])
})

describe('lost-announcement-only-delays', { concurrency: true }, () => {
  for (const lostShare of [1, 0.5])
    test(`all work ends correctly if ${100 * lostShare}% of the notifications are lost`, async () => {
      await using stack = new AsyncDisposableStack()
      const { random } = new ManualWorld()
      const states: string[] = []
      const warned = Promise.withResolvers<void>()
      const hang = hanging(states)
      const double = job({
        name: 'double',
        input: z.int(),
        result: z.int(),
        run: ({ input }) => 2 * input,
      })
      const note = subscribe(orders.placed, () => void states.push('placed'), {
        subscriber: 'audit',
      })
      const agent = workflow({
        ...byId,
        name: 'agent',
        output: z.string(),
        events: { warn: z.null() },
        async run(w) {
          const listen = async () => {
            await w.wait('warn', 'warn', { timeout: '1h' })
            const doubled = await w.child('double', double, 21)
            await w.step('note', () => warned.resolve())
            return doubled
          }
          const thinking = w.step('think', async ({ write }) => {
            write('one')
            states.push('thinking')
            await warned.promise
            write('two')
          })
          return (await Promise.all([thinking, listen()]))[1]
        },
      })
      const { client, watching } = await start(
        stack,
        { jobs: [hang, double], workflows: [agent], subscriptions: [note] },
        { world: realWorld, isLost: () => random.float() < lostShare },
      )
      const hung = await client.jobs.enqueue(hang, null)
      const delayed = await client.jobs.enqueue(double, 2, { delay: '50ms' })
      await client.workflows.start(agent, 'a', { delay: '50ms' })
      const watched = Array.fromAsync(watching.workflows.watch(agent, 'a'))
      await client.emit(orders.placed, { id: 'a', n: 1 })
      await eventually(() => states.includes('thinking') && states.includes('started'))

      await client.workflows.send(agent, 'a', 'warn', null)
      await client.jobs.cancel(hang, hung.id)

      const events = await watched
      assert.deepEqual(
        events.flatMap((each) => (each.type === 'output' ? each.value : [])),
        ['one', 'two'],
      )
      assert.partialDeepStrictEqual(events.at(-1), { type: 'end', status: 'completed', result: 42 })
      assert.equal((await watching.jobs.wait(double, delayed.id))?.result, 4)
      assert.equal((await watching.jobs.wait(hang, hung.id))?.status, 'canceled')
      await eventually(() => states.includes('placed'))
      assert.deepEqual(states.toSorted(), ['aborted', 'placed', 'started', 'thinking'])
    })
})
