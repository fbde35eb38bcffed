/**
 * One transaction of the application changes items in every state, and stays open for longer than a lease.
 * The clock advances only when no statement is running, so a statement that waited for it would stop the test.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, type Job, type Workflow, workflow } from 'holdfast'
import { service, system } from 'holdfast/services'
import { z } from 'zod'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'
import { postgres } from '../../support/databases.ts'
import { database, media } from '../jobs/rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const TIMEOUT = { timeout: 50_000 }
const LOG = 'insert into log values ($1)'
const MIGRATIONS = [{ number: 1, name: 'log', sql: 'create table log (line text)' }]

/** A large pool lets the transactions of the locked items wait at the same time, which shortens the test. */
const usage = () => ({ used: 0, max: 30, waiting: 0 })

/** Starts a worker. `inside` uses the application's transaction, and `outside` commits at once. */
async function openRig(stack: AsyncDisposableStack, work: { jobs: Job[]; workflows?: Workflow[] }) {
  const pool = await postgres.fresh('virtual workflows')
  stack.defer(() => pool.close())
  const time = new VirtualTime(pool)
  await time.install()
  const problems: unknown[] = []
  const addWorker = async () => {
    const process = time.createProcess()
    const declared = service(media, database, { ...work, handlers: {} })
    const host = assembleHost({
      service: declared,
      system: system('studio', { services: [declared] }),
      world: process.world,
      connections: { ...process.connections, usage },
      migrations: MIGRATIONS,
      resolve: (target) => `http://${target}:1`,
      onTelemetry(event) {
        const change = 'change' in event ? event.change : event.type
        if (/^(?:error|crashed|lease-lost|step-failed)$/.test(change)) problems.push(event)
      },
    })
    await host.start()
    await time.settle()
    return process
  }
  const connect = async () => {
    const connection = await time.createProcess().connections.acquire(1_000)
    stack.defer(() => connection.release({ broken: true }))
    const sql = async (text: string) => (await connection.query(text)).rows
    const query = connection.query.bind(connection)
    const { jobs, workflows } = holdfast.in({ '~schema': 'hf', query })
    return { sql, jobs, workflows }
  }
  const worker = await addWorker()
  return { time, problems, worker, addWorker, inside: await connect(), outside: await connect() }
}

/** What an item does during the transaction. Those that begin with `then` run until just before its end. */
const JOB_STATES = [
  'finished',
  'ready',
  'delayed',
  'running',
  'then-returns',
  'then-fails',
  'then-completes',
  'then-commits',
]
const RUN_STATES = [
  'finished',
  'ready',
  'sleeping',
  'running',
  'then-returns',
  'then-commits',
  'then-child-ends',
]

const combine = (actions: string[], states: string[]) =>
  actions.flatMap((action) => states.map((state) => ({ action, state, id: `${action} ${state}` })))

const JOBS = combine(['cancel', 'ignore', 'replace', 'ignore-until-finished'], JOB_STATES)
const RUNS = combine(['start', 'send', 'cancel-run'], RUN_STATES)

for (const ending of ['rollback', 'commit']) {
  test(
    `a long transaction costs no attempt before its ${ending}, and others proceed`,
    TIMEOUT,
    async () => {
      const [beforeEnd, afterEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const starts: string[] = []
      const aborted: string[] = []
      const act = async (id: string, signal: AbortSignal): Promise<void> => {
        starts.push(id)
        if (id.includes('then')) await beforeEnd.promise
        if (id.endsWith('running')) await afterEnd.promise
        if (signal.aborted) aborted.push(id)
      }
      const declare = (onDuplicate: 'ignore' | 'replace' | 'ignore-until-finished') =>
        job(media, database, {
          name: onDuplicate,
          input: z.string(),
          onDuplicate,
          concurrency: { perInstance: 50, max: 50 },
          async run({ input, signal, complete, transaction, fail }) {
            await act(input, signal)
            if (input.endsWith('fails')) return fail('declined')
            if (input.endsWith('commits')) await transaction(({ tx }) => tx.query(LOG, [input]))
            if (!input.endsWith('completes')) return undefined
            return complete(async ({ tx }) => void (await tx.query(LOG, [input])))
          },
        })
      const plain = declare('ignore')
      const jobs = [plain, declare('replace'), declare('ignore-until-finished')]
      const jobOf = (action: string) => jobs.find(({ name }) => name === action) ?? plain
      const order = workflow(media, database, {
        name: 'order',
        input: z.string(),
        id: (id) => id,
        events: { paid: z.int() },
        concurrency: { perInstance: 50 },
        async run(w, id) {
          if (id.endsWith('sleeping')) await w.sleep('nap', '10s')
          if (id.endsWith('child-ends')) await w.child('child', plain, id)
          else await w.step('act', ({ signal }) => act(id, signal), { timeout: '5m' })
          if (id.endsWith('commits'))
            await w.transaction('write', async ({ tx }) => void (await tx.query(LOG, [id])))
        },
      })
      await using stack = new AsyncDisposableStack()
      const rig = await openRig(stack, { jobs, workflows: [order] })
      const { time, inside, outside } = rig
      const jobIds = new Map<string, string>()
      const create = async (isWanted: (item: { state: string }) => boolean): Promise<void> => {
        for (const { action, state, id } of JOBS.filter(isWanted)) {
          const options = { uniqueKey: id, delay: state === 'delayed' ? 10_000 : 0 }
          jobIds.set(id, (await outside.jobs.enqueue(jobOf(action), id, options)).id)
        }
        for (const { id } of RUNS.filter(isWanted)) await outside.workflows.start(order, id)
      }
      const assertOthersProceed = async (id: string): Promise<void> => {
        const enqueued = []
        for (const each of jobs)
          enqueued.push({
            each,
            ...(await outside.jobs.enqueue(each, `${id} ${each.name} completes`)),
          })
        await outside.workflows.start(order, id)
        await time.notify()
        await time.advance(25)
        for (const one of enqueued)
          assert.equal((await outside.jobs.get(one.each, one.id))?.status, 'completed')
        assert.equal((await outside.workflows.get(order, id))?.status, 'completed')
      }
      await create(({ state }) => state !== 'ready')
      await time.advance(1_000, 2)
      await create(({ state }) => state === 'ready')

      await inside.sql('begin')
      for (const { action, id } of JOBS) {
        if (action === 'cancel') await inside.jobs.cancel(plain, jobIds.get(id) ?? '')
        else await inside.jobs.enqueue(jobOf(action), `${id} again`, { uniqueKey: id })
      }
      for (const { action, id } of RUNS) {
        if (action === 'start') await inside.workflows.start(order, id)
        else if (action === 'send') await inside.workflows.send(order, id, 'paid', 1)
        else await inside.workflows.cancel(order, id)
      }
      await rig.addWorker()
      await time.advance(4_000, 6)
      await assertOthersProceed('first')
      beforeEnd.resolve()
      await time.settle()
      await assertOthersProceed('second')
      await inside.sql(ending)
      // The other worker polls before the next heartbeat.
      rig.worker.isFrozen = true
      await time.advance(1_000, 2)
      rig.worker.isFrozen = false
      await time.advance(2_000)
      afterEnd.resolve()
      await time.settle()
      await time.advance(3_000, 4)

      const isKept = (id: string): boolean => ending === 'rollback' || !id.startsWith('cancel')
      const isReplaced = (id: string): boolean =>
        ending === 'commit' && /^replace (?:ready|delayed)/.test(id)
      const kept = [...JOBS, ...RUNS]
        .map(({ id }) => id)
        .filter((id) => isKept(id) && !isReplaced(id))
      assert.deepEqual(rig.problems, [])
      assert.deepEqual(aborted.filter(isKept), [])
      assert.deepEqual(starts, [...new Set(starts)])
      assert.deepEqual(
        kept.filter((id) => !starts.includes(id)),
        [],
      )
      assert.deepEqual(
        await outside.sql('select input, status from hf.job where expires_at is null'),
        [],
      )
      const written = await outside.sql(`select line from log where line like '%then%'`)
      assert.deepEqual(
        written.map(({ line }) => String(line)).toSorted(),
        kept.filter((id) => /completes|commits/.test(id)).toSorted(),
      )
    },
  )
}

test('an uncommitted rate or schedule delays no other key or schedule', TIMEOUT, async () => {
  const starts: string[] = []
  const sync = job(media, database, {
    name: 'sync',
    input: z.string(),
    key: (key) => key,
    rate: { maxPerKey: 1, per: '2s' },
    concurrency: { perInstance: 1 },
    run: ({ input }) => void starts.push(input),
  })
  await using stack = new AsyncDisposableStack()
  const { time, inside, outside, problems } = await openRig(stack, { jobs: [sync] })
  const schedule = ({ jobs }: typeof inside, input: string) =>
    jobs.schedule(sync, input, { cron: '* * * * *', input })
  for (const id of ['changed', 'removed', 'untouched']) await schedule(outside, id)
  await outside.jobs.enqueueMany(sync, [{ input: 'held' }, { input: 'held' }])
  await time.advance(1_000)

  await inside.sql('begin')
  await inside.jobs.setRate(sync, 'held', { max: 5, per: '1m' })
  await schedule(inside, 'changed')
  await inside.jobs.unschedule(sync, 'removed')
  await time.advance(5_000, 2)
  await outside.jobs.enqueue(sync, 'other')
  await time.advance(8_000, 7)

  assert.deepEqual(starts, ['held', 'held', 'other', 'untouched'])
  assert.deepEqual(problems, [])
})

test(
  'a dead worker loses its locked items, and a locked parent stops no poll',
  TIMEOUT,
  async () => {
    const starts: string[] = []
    const hang = job(media, database, {
      name: 'hang',
      input: z.string(),
      run: ({ input }) => new Promise<void>(() => void starts.push(input)),
    })
    const parent = workflow(media, database, {
      name: 'parent',
      input: z.string(),
      id: (id) => id,
      events: { paid: z.int() },
      run: (w) => w.child('child', hang, 'child'),
    })
    await using stack = new AsyncDisposableStack()
    const rig = await openRig(stack, { jobs: [hang], workflows: [parent] })
    const { time, inside, outside } = rig
    await outside.workflows.start(parent, 'one')
    await time.advance(1_000, 2)
    const [child = assert.fail()] = (await outside.jobs.list(hang)).items
    const locked = await outside.jobs.enqueue(hang, 'locked')
    await outside.jobs.enqueue(hang, 'other')
    await time.advance(1_000)
    await inside.sql('begin')
    await inside.workflows.send(parent, 'one', 'paid', 1)
    await inside.jobs.cancel(hang, locked.id)
    await time.advance(3_000)
    rig.worker.isFrozen = true
    await outside.jobs.cancel(hang, child.id)
    await rig.addWorker()

    await time.advance(5_000, 4)
    assert.deepEqual(starts.slice(3), ['other'])
    await inside.sql('rollback')
    await time.advance(8_000, 6)

    assert.deepEqual(starts.slice(3), ['other', 'locked'])
    assert.equal((await outside.jobs.get(hang, child.id))?.status, 'canceled')
    assert.deepEqual(await outside.sql('table hf.job_renewal'), [])
  },
)
