/**
 * One environment of an application that is careless with its data. Each piece of work leaves its marker wherever the
 * next one could find it, and reports everything that it can see.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { event, events, job, type SqlExecutor, subscribe, workflow } from 'holdfast'
import { Hono } from 'hono'
import type { Pool } from 'pg'
import { z } from 'zod'
import type { openEnvironments } from '../environments-rig.ts'

export const KINDS = ['job', 'job-with-db', 'run', 'waiting-run', 'event', 'delayed'] as const
export const FAULTS = ['none', 'route', 'commit', 'first-attempt', 'every-attempt'] as const

const Order = z.object({
  kind: z.enum(KINDS),
  fault: z.enum(FAULTS),
  /** All tenants of both environments use the same IDs, as run IDs, unique keys and idempotency keys. */
  id: z.string(),
  marker: z.string(),
})
export type Order = z.infer<typeof Order>

/** A text that has reached the work, the response, the log line or the error report of a tenant. */
export interface Sighting {
  readonly environment: string
  readonly tenant: string | undefined
  readonly place: 'work' | 'response' | 'log' | 'error'
  readonly text: string
}

type Environments = Awaited<ReturnType<typeof openEnvironments>>

const LEFTOVERS = `
  select current_setting('app.note', true) as setting,
    (select string_agg(relname, ' ') from pg_class where relnamespace = pg_my_temp_schema()) as tables`

/** Tenants share ordering keys, and a dead letter blocks its key, so such an order has a key of its own. */
const orderingKey = ({ id, fault, marker }: Order): string =>
  fault === 'every-attempt' ? marker : id

const orders = events('orders', { placed: event({ payload: Order, orderingKey }) })

/** The scope of an error tracker, to which any code can add. */
const scopes = new AsyncLocalStorage<{ tenant: string | undefined; breadcrumbs: string[] }>()

/** Starts the worker and the web server of one environment. `query` is that of its database URL. */
export async function deploy(
  { worker, client }: Environments,
  { environment, query, pool }: { environment: string; query: string; pool: Pool },
  sightings: Sighting[],
) {
  const see = (place: Sighting['place'], tenant: string | undefined, ...values: unknown[]) =>
    void sightings.push({ environment, tenant, place, text: JSON.stringify(values) })
  const failed = new Set<string>()

  async function handle(tx: SqlExecutor, order: Order, stage: string, maySet = true) {
    const scope = scopes.getStore()
    const { rows } = await tx.query(LEFTOVERS)
    see('work', scope?.tenant, stage, order, rows, scope)
    scope?.breadcrumbs.push(order.marker)
    if (maySet) await tx.query(`select set_config('app.note', $1, false)`, [order.marker])
    await tx.query(`create temp table if not exists "${order.marker}" ()`)
    const isFirst = !failed.has(stage + order.marker)
    failed.add(stage + order.marker)
    if (order.fault === 'every-attempt' || (order.fault === 'first-attempt' && isFirst))
      throw new Error(`${order.marker} has failed`)
  }

  const common = { input: Order, retry: ['1ms'] } as const
  const last = job({
    ...common,
    name: 'last',
    run: ({ input, complete }) => complete(({ tx }) => handle(tx, input, 'last')),
  })
  const withDb = job({
    ...common,
    name: 'withDb',
    db: pool,
    run: ({ input, complete }) => complete(({ tx }) => handle(tx, input, 'last', false)),
  })
  const first = job({
    ...common,
    name: 'first',
    key: ({ marker }) => marker,
    run: ({ input, complete, log }) =>
      complete(async ({ tx, emit }) => {
        log.info('started', { marker: input.marker })
        await handle(tx, input, 'first')
        emit(orders.placed, input)
      }),
  })
  const run = workflow({
    ...common,
    name: 'run',
    id: ({ id }) => id,
    events: { note: z.string() },
    async run(w, order) {
      const note = await w.wait('note', 'note', { timeout: '1d' })
      await w.transaction('save', async ({ tx }) => {
        see('work', w.tenant, note)
        await handle(tx, order, 'save')
        return order.marker
      })
      await w.child('last', last, order)
      if (order.kind === 'waiting-run') await w.sleep('rest', '1d')
    },
  })
  const forward = subscribe(
    orders.placed,
    async ({ tx, event: order, jobs, fail }) => {
      if (order.fault === 'every-attempt') return fail(`${order.marker} has failed`)
      // The retry of an event takes seconds.
      await handle(tx, { ...order, fault: 'none' }, 'event')
      return void (await jobs.enqueue(last, order))
    },
    { subscriber: 'forward' },
  )

  const holdfast = client(query)
  const web = new Hono()
  web.onError((_, c) => c.text('The request has failed.', 500))
  web.post('/:tenant', async (c) => {
    const tenant = c.req.param('tenant')
    const order = Order.parse(await c.req.json())
    return holdfast.respondOnce(c, { db: pool, caller: tenant }, async ({ tx }) => {
      const { jobs, workflows, emit } = holdfast.in(tx)
      const options = { tenant, uniqueKey: order.id }
      c.header('x-marker', order.marker)
      if (order.kind === 'job') await jobs.enqueue(first, order, options)
      if (order.kind === 'job-with-db') await jobs.enqueue(withDb, order, options)
      if (order.kind === 'delayed') await jobs.enqueue(last, order, { ...options, delay: '1d' })
      if (order.kind === 'event') await emit(orders.placed, order, { tenant })
      if (order.kind.endsWith('run')) {
        await workflows.start(run, order, { tenant })
        await workflows.send(run, order.id, 'note', order.marker, { tenant })
      }
      if (order.fault === 'route') throw new Error(`${order.marker} has failed`)
      if (order.fault === 'commit') await tx.query('insert into public.once values (1), (1)')
      return { status: 201, body: { order, leftovers: (await tx.query(LEFTOVERS)).rows } }
    })
  })

  const running = await worker(query, {
    jobs: [first, last, withDb],
    workflows: [run],
    subscriptions: [forward],
    around: ({ tenant }, attempt) => scopes.run({ tenant, breadcrumbs: [] }, attempt),
    onError: (error, context) => see('error', context.tenant, String(error), scopes.getStore()),
    onLog: (record) => see('log', scopes.getStore()?.tenant, record),
  })

  return {
    holdfast,
    worker: running,
    async place(tenant: string, order: Order): Promise<Response> {
      const headers = { 'content-type': 'application/json', 'idempotency-key': order.id }
      const init = { method: 'POST', headers, body: JSON.stringify(order) }
      const response = await web.request(`/${tenant}`, init)
      see('response', tenant, [...response.headers], await response.text())
      return response
    },
  }
}
