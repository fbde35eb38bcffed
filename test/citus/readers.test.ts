/** Tests the other readers of Holdfast's records while a worker misses every COMMIT PREPARED. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { event, job, type SqlExecutor, subscribe, withPrepare, workflow } from 'holdfast'
import { command, contract, query, serve, service, sql, system } from 'holdfast/services'
import { serverSentEvents } from 'holdfast/http'
import { leader } from 'holdfast/leaders'
import { distributed } from 'holdfast/citus'
import { readEvents } from 'holdfast-dev/testing'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { writeMigrations } from '../support/citus-services.ts'
import { eventually } from '../support/eventually.ts'

const Name = z.object({ name: z.string() })
const route = (path: string) => ({ input: Name, http: { route: `POST /${path}` } }) as const
const shop = contract('shop', {
  order: command(route('order')),
  ordered: event({ payload: Name, orderingKey: () => 'one' }),
})
const bank = contract('bank', {
  begin: command({ ...route('begin'), output: z.string() }),
  announce: command(route('announce')),
  job: query({ ...route('job'), output: z.unknown() }),
  run: query({ ...route('run'), output: z.unknown() }),
  jobInCommand: command({ ...route('job-in-command'), output: z.unknown() }),
  runInCommand: command({ ...route('run-in-command'), output: z.unknown() }),
  wait: command({ ...route('wait'), output: z.unknown() }),
  live: query({
    input: z.object({}),
    output: serverSentEvents(Name),
    http: { route: 'GET /live' },
  }),
})
const migrations = writeMigrations(`
  create table note (name text);
  select create_distributed_table('note', 'name')`)
const database = distributed(sql({ migrations }))

const write = (tx: SqlExecutor, name: string) => tx.query('insert into note values ($1)', [name])
const count = async (tx: SqlExecutor, name: string): Promise<number> =>
  (await tx.query('select name from note where name = $1', [name])).rowCount

const gate = { opened: Promise.withResolvers<void>(), waiting: 0 }
const passGate = (): Promise<void> => {
  gate.waiting += 1
  return gate.opened.promise
}
const finish = job(bank, database, {
  name: 'finish',
  input: Name,
  async run({ complete }) {
    await passGate()
    return complete(async ({ tx }) => void (await write(tx, 'job')))
  },
})
const settle = workflow(bank, database, {
  name: 'settle',
  input: Name,
  id: ({ name }) => name,
  async run(w) {
    await w.step('gate', passGate)
    await w.transaction('write', async ({ tx }) => void (await write(tx, 'run')))
  },
})

/** What each round or event has found of the one before it. */
const found = { leader: [0], subscriber: [0], isLeading: false }

const bankService = service(bank, database, {
  authorize: {
    begin: 'anyone',
    announce: 'anyone',
    job: 'anyone',
    run: 'anyone',
    jobInCommand: 'anyone',
    runInCommand: 'anyone',
    wait: 'anyone',
    live: 'anyone',
  },
  jobs: [finish],
  workflows: [settle],
  handlers: {
    async begin({ jobs, workflows, input }) {
      await workflows.start(settle, input)
      return (await jobs.enqueue(finish, input)).id
    },
    async announce({ tx, push, input }) {
      await write(tx, input.name)
      push.live('all', input)
    },
    job: async ({ jobs, input }) => (await jobs.get(finish, input.name))?.status,
    run: async ({ workflows, input }) => (await workflows.get(settle, input.name))?.status,
    jobInCommand: async ({ jobs, input }) => (await jobs.get(finish, input.name))?.status,
    runInCommand: async ({ workflows, input }) => (await workflows.get(settle, input.name))?.status,
    wait: withPrepare(
      ({ workflows, input }) => workflows.wait(settle, input.name),
      ({ prepared }) => prepared?.status,
    ),
    live: () => ({ channel: 'all' }),
  },
  leaders: [
    leader('rounds', { every: '100ms', cursor: z.int() }, async ({ tx, cursor = 0 }) => {
      if (!found.isLeading) return cursor
      found.leader[cursor] = await count(tx, 'leader')
      await write(tx, 'leader')
      return cursor + 1
    }),
  ],
  subscriptions: [
    subscribe(shop.ordered, async ({ tx, event: { name } }) => {
      found.subscriber[Number(name)] = await count(tx, 'subscriber')
      await write(tx, 'subscriber')
    }),
  ],
})
const shopService = service(shop, sql(), {
  authorize: { order: 'anyone' },
  handlers: { order: ({ emit, input }) => emit.ordered(input) },
})

test('no reader gets ahead of the workers', async (t) => {
  await using citus = await startCitus({ settings: 'fsync = off\ncitus.recover_2pc_interval = -1' })
  const { url } = citus.coordinator
  await citus.query('create database shop')
  const running = await serve(system('mall', { services: [bankService, shopService] }), {
    environment: {
      PORT: '0',
      HOLDFAST_LOG_OUTPUT: 'none',
      DATABASE_URL: url,
      DATABASE_URL_SHOP: new URL('shop', url).href,
    },
  })
  await using cleanup = new AsyncDisposableStack()
  cleanup.defer(() => running.drain())
  /** Returns the output, or the code of the error. */
  const post = async (path: string, name: string): Promise<string> => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const response = await fetch(`${running.origin}/${path}`, {
      ...request,
      body: JSON.stringify({ name }),
    })
    const body = JSON.parse((await response.text()) || '""')
    return response.ok ? body : body.code
  }
  const whileBlocked = async (work: () => Promise<void>): Promise<void> => {
    const unblock = citus.block(/COMMIT PREPARED/)
    await work().finally(unblock)
  }

  await t.test('a job or a run is not reported as completed', async () => {
    const id = await post('begin', 'r1')
    const ask = () =>
      Promise.all([
        post('job', id),
        post('run', 'r1'),
        post('job-in-command', id),
        post('run-in-command', 'r1'),
        post('wait', 'r1'),
      ])
    await eventually(() => gate.waiting === 2, 'both have started')
    await whileBlocked(async () => {
      gate.opened.resolve()
      await pause(1_000)
      assert.deepEqual(await ask(), [...Array(4).fill('HF_DB_UNREACHABLE'), 'HF_CALL_FAILED'])
    })
    await eventually(
      async () => (await ask()).every((each) => each === 'completed'),
      'both are reported',
    )
  })

  await t.test('a server-sent event waits', async () => {
    const live = readEvents(await fetch(`${running.origin}/live`))
    await live.next()
    const next = live.next().then(({ value }) => value?.data)
    await whileBlocked(async () => {
      await post('announce', 'news')
      assert.equal(await Promise.race([next, pause(2_000, 'nothing')]), 'nothing')
    })
    assert.deepEqual(await next, { name: 'news' })
    await live.return(undefined)
  })

  await t.test(
    "an event from another service finds the rows of its key's previous event",
    async () => {
      await whileBlocked(async () => {
        for (const name of ['0', '1']) await post('order', name)
        await pause(6_000)
      })
      await eventually(() => found.subscriber.length === 2, 'both are handled')
      assert.deepEqual(found.subscriber, [0, 1])
    },
  )

  await t.test("a leader's round finds the rows of the previous one", async () => {
    await whileBlocked(async () => {
      found.isLeading = true
      await pause(4_000)
    })
    await eventually(() => found.leader.length >= 3, 'three rounds have run')
    assert.deepEqual(found.leader.slice(0, 3), [0, 1, 2])
  })
})
