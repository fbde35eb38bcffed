/**
 * Runs a backlog of each kind of work on one worker, and prints what each costs as JSON. `budgets.system.test.ts` starts it.
 *
 * The speed of the machine cannot change the order of events, and so the sizes of batches:
 *   - The worker has one connection, and receives no notifications.
 *   - A response is delivered only when the process has nothing else to do.
 *   - The clock stands still until the worker waits for nothing else, so periodic work is not counted.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { getHeapStatistics } from 'node:v8'
import { event, job, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import { Client } from 'pg'
import { z } from 'zod'

const KINDS = ['job', 'exactlyOnceJob', 'step', 'event'] as const

export type Kind = (typeof KINDS)[number]
export type Cost = Record<'roundTrips' | 'statements' | 'buffers' | 'kilobytes', number>

const ITEMS = 200
const STEPS_PER_RUN = 10
const VIRTUAL_MS_MAX = 10_000

const INSERT = 'insert into effect values ($1)'

// This session is not counted, because it connects before the driver is patched, and turns off tracking.
const observer = new Client(process.env['DATABASE_URL'])
await observer.connect()
await observer.query(`create extension pg_stat_statements; create table effect (n int);
  set pg_stat_statements.track = none`)

let roundTrips = 0
let outstanding = 0
let onQuiet = (): void => {}

/** Calls `run` after the work that the process has put off until the next iterations of the event loop. */
function afterIterations(run: () => void, count = 3): void {
  if (count === 0) run()
  else setImmediate(afterIterations, run, count - 1)
}

const checkQuiet = (): void => (outstanding === 0 ? onQuiet() : undefined)

const query = Reflect.get(Client.prototype, 'query')
const watched = new WeakSet<Client>()
Reflect.set(Client.prototype, 'query', function (this: Client, ...args: unknown[]): unknown {
  if (this === observer) return Reflect.apply(query, this, args)
  const { connection } = this
  if (!watched.has(this)) {
    watched.add(this)
    connection.removeAllListeners('notification')
    connection.on('readyForQuery', () => {
      outstanding -= 1
      afterIterations(checkQuiet)
    })
  }
  roundTrips += 1
  outstanding += 1
  connection.stream.pause()
  afterIterations(() => connection.stream.resume())
  return Reflect.apply(query, this, args)
})

mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'], now: Date.now() })
const startMs = Date.now()
performance.now = () => Date.now() - startMs

/** Lets the worker run, and returns the bytes that it has allocated. The young generation must be able to hold them all. */
async function runUntil(isDone: () => Promise<boolean>): Promise<number> {
  let bytes = 0
  for (let ms = 0; ms < VIRTUAL_MS_MAX; ms += 1) {
    const before = getHeapStatistics().used_heap_size
    mock.timers.tick(Math.min(ms, 1))
    await new Promise<void>((resolve) => {
      onQuiet = resolve
      afterIterations(checkQuiet)
    })
    bytes += getHeapStatistics().used_heap_size - before
    if (await isDone()) return bytes
  }
  return assert.fail(`The work has not finished. ${ran} of ${ITEMS} functions have run.`)
}

let ran = 0
const input = z.object({ n: z.int() })
const plain = job({ name: 'plain', input, run: () => void (ran += 1) })
const once = job({
  name: 'once',
  input,
  run: ({ input: { n }, complete }) =>
    complete(async ({ tx }) => {
      await tx.query(INSERT, [n])
      ran += 1
    }),
})
const steps = workflow({
  name: 'steps',
  input,
  id: ({ n }) => String(n),
  async run(w) {
    for (let step = 0; step < STEPS_PER_RUN; step += 1) await w.step(`s${step}`, () => (ran += 1))
  },
})
const orders = contract('orders', {
  placed: event({ payload: input, orderingKey: ({ n }) => String(n) }),
})
const billing = subscribe(
  orders.placed,
  async ({ tx, event: { n } }) => {
    await tx.query(INSERT, [n])
    ran += 1
  },
  { subscriber: 'billing' },
)

let nextN = 0
const inputs = (length: number) => Array.from({ length }, () => ({ n: (nextN += 1) }))

// A backlog comes from a job that is already running, because its commit wakes the worker without a notification.
const producers: ((kind: Kind) => void)[] = []
const produce = job({
  name: 'produce',
  async run({ complete }) {
    const kind = await new Promise<Kind>((resolve) => producers.push(resolve))
    return complete(async ({ jobs, workflows, emit }) => {
      if (kind === 'step')
        for (const each of inputs(ITEMS / STEPS_PER_RUN)) await workflows.start(steps, each)
      else if (kind === 'event') for (const each of inputs(ITEMS)) emit(orders.placed, each)
      else
        await jobs.enqueueMany(
          kind === 'job' ? plain : once,
          inputs(ITEMS).map((each) => ({ input: each })),
        )
    })
  },
})

const worker = await startWorker({
  jobs: [produce, plain, once],
  workflows: [steps],
  subscriptions: [billing],
  lease: '5m',
  environment: { ...process.env, HOLDFAST_DB_POOL_SIZE: '1', HOLDFAST_LOG_OUTPUT: 'none' },
})
const backlogs = 2 * KINDS.length
for (let count = 0; count < backlogs; count += 1) await worker.jobs.enqueue(produce)
await runUntil(async () => producers.length === backlogs)

async function isFinished(): Promise<boolean> {
  if (ran < ITEMS) return false
  const { rowCount } = await observer.query(`
    select from hf.job where name <> 'produce' and status <> 'completed'
    union all
    select from hf.outbox`)
  return rowCount === 0
}

async function measure(kind: Kind): Promise<Cost> {
  await observer.query('select pg_stat_statements_reset()')
  globalThis.gc?.()
  ran = roundTrips = 0
  producers.shift()?.(kind)
  const bytes = await runUntil(isFinished)
  assert.equal(ran, ITEMS)
  // The buffers of a statement include those of the statements that it runs.
  const { rows } = await observer.query<Pick<Cost, 'statements' | 'buffers'>>(`
    select sum(calls)::int as statements,
      sum(shared_blks_hit + shared_blks_read) filter (where toplevel)::int as buffers
    from pg_stat_statements`)
  const { statements, buffers } = rows[0] ?? assert.fail()
  return { roundTrips, statements, buffers, kilobytes: Math.round(bytes / 1_000) }
}

const costs: Partial<Record<Kind, Cost>> = {}
for (const kind of KINDS) {
  // The first backlog compiles the code, prepares the statements and fills the caches.
  await measure(kind)
  costs[kind] = await measure(kind)
}
console.log(JSON.stringify(costs))
// A drain would wait for the clock.
process.exit(0)
