/**
 * A multi-tenant system with a workflow, on real servers. `sales` has `tenancy` and runs the workflow,
 * `stock` declares a principal, and `mail` does not.
 */
import assert from 'node:assert/strict'
import {
  dependency,
  event,
  on,
  workflow,
  type WorkflowWriter,
  type SqlExecutor,
  subscribe,
  withPrepare,
  schedule,
} from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  type Principal,
  serve,
  service,
  sql,
  system,
} from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { jwt } from 'holdfast/jwt'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { z } from 'zod'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { WorkflowWaiter } from '../../../src/core/model/workflows/workflow-client.ts'
import type { Emit } from '../../../src/core/model/handler.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

const User = z.object({ id: z.string(), tenant: z.string().optional() })
const Order = z.object({ id: z.string() })
const Decision = Order.extend({ tenant: z.string().optional(), isApproved: z.boolean() })

const sales = contract(
  'sales',
  {
    run: command({
      input: z.object({ work: z.int() }),
      idempotencyKey: 'from-caller',
      http: { route: 'POST /run' },
    }),
    sweep: command({ input: Order, idempotencyScope: 'principal', idempotencyKey: ({ id }) => id }),
    noted: event({ payload: Order }),
  },
  { principal: User },
)
const stock = contract(
  'stock',
  {
    reserve: command({
      input: Order,
      idempotencyKey: ({ id }) => id,
      idempotencyScope: 'principal',
    }),
    release: compensation('reserve'),
    decide: command({
      input: Decision,
      idempotencyKey: 'from-caller',
      http: { route: 'POST /decide' },
    }),
    decided: event({ payload: Decision }),
  },
  { principal: User },
)

const database = sql({ migrations: new URL('./tenants/', import.meta.url) })
const items = edge(stock, { deadline: '20s', only: ['reserve', 'release'] })
const self = edge(sales, { deadline: '20s', only: ['sweep'] })

/** Records what ran, and for whom. */
const recorder = dependency('recorder', () => (what: string, user: Principal | undefined): void => {
  seen.add(`${what} as ${nameOf(user)}`)
})
const seen = new Set<string>()

function nameOf(user: Principal | undefined): string {
  return user === undefined ? 'anonymous' : `${user.id}@${user.tenant ?? ''}`
}

async function readNotes(tx: SqlExecutor): Promise<string> {
  const { rows } = await tx.query<{ line: string }>('select line from note order by 1')
  return `[${rows.map(({ line }) => line).join()}]`
}

/** Reserves, and waits for a decision. */
export const order = workflow(sales, database, {
  name: 'order',
  input: Order,
  id: ({ id }) => id,
  events: {
    decided: on(stock.decided, ({ id }) => id, { tenant: ({ tenant }) => tenant ?? null }),
  },
  async run(w, { id }) {
    await w.transaction(
      'note',
      async ({ tx, principal, emit, use }) => {
        if (principal?.tenant !== undefined)
          await tx.query('insert into note values ($1)', [`${principal.tenant} ${id}`])
        use(recorder)(`note ${await readNotes(tx)}`, principal)
        emit.noted({ id })
      },
      { compensate: ({ use, principal }) => use(recorder)('undo note', principal) },
    )
    if (w.principal !== undefined)
      await w.call('reserve', items.reserve, { id }, { compensate: items.release })
    await w.step('report', ({ use, principal }) => use(recorder)('report', principal))
    const decision = await w.wait('decision', 'decided', { timeout: '1h' })
    if (decision?.payload.isApproved !== true) w.abort('rejected')
  },
  onCompensated: ({ use, principal }) => use(recorder)('compensated', principal),
})

/** The two phases of one request to `sales`. */
export interface Work {
  readonly prepare?: (workflows: WorkflowWaiter) => unknown
  readonly run?: (context: {
    workflows: WorkflowWriter
    emit: Emit<typeof sales>
    tx: SqlExecutor
  }) => unknown
}

const listTenants = async (tx: SqlExecutor) =>
  (await tx.query<{ tenant: string }>('select tenants_with_notes() as tenant')).rows

function declareSales(works: readonly Work[], hasJobs: boolean) {
  return service(sales, database, {
    authenticate: authenticate(),
    authorize: { run: 'anyone' },
    tenancy: {
      role: 'notes_tenant',
      withoutTenant: [
        'run',
        'workflow:order',
        ...(hasJobs ? ['schedule:sweep', 'leader:watch'] : []),
      ],
    },
    dependencies: [recorder],
    uses: [items, self],
    workflows: [order],
    handlers: {
      run: withPrepare(
        async ({ input, workflows }) => void (await works[input.work]?.prepare?.(workflows)),
        async (context) => void (await works[context.input.work]?.run?.(context)),
      ),
      sweep: async ({ tx, use, principal }) =>
        use(recorder)(`sweep ${await readNotes(tx)}`, principal),
    },
    schedules: hasJobs
      ? [
          schedule({
            name: 'sweep',
            cron: '* * * * * *',
            run: withPrepare(
              async ({ read, call, use, scheduledAt }) => {
                const tenants = await read(listTenants)
                for (const { tenant } of tenants)
                  await call(
                    self.sweep,
                    { id: scheduledAt.toISOString() },
                    { principal: { id: 'job', tenant } },
                  )
                use(recorder)(
                  `schedule read ${await read(readNotes)} of ${tenants.length}`,
                  undefined,
                )
                return tenants.length
              },
              async ({ tx, use, principal, prepared }) =>
                use(recorder)(`schedule ${await readNotes(tx)} of ${prepared}`, principal),
            ),
          }),
        ]
      : [],
    leaders: hasJobs
      ? [
          leader(
            'watch',
            { every: '200ms' },
            withPrepare(
              async ({ read, use }) => {
                const { length } = await read(listTenants)
                use(recorder)(`leader read ${await read(readNotes)} of ${length}`, undefined)
                return length
              },
              async ({ tx, use, principal, prepared }) =>
                use(recorder)(`leader ${await readNotes(tx)} of ${prepared}`, principal),
            ),
          ),
        ]
      : [],
  })
}

const authenticate = () =>
  jwt({ audience: 'shop', toPrincipal: ({ sub, org }) => ({ id: sub, tenant: org }) })

const stockService = service(stock, database, {
  authenticate: authenticate(),
  authorize: { decide: 'anyone' },
  dependencies: [recorder],
  handlers: {
    reserve: ({ use, input, principal }) => use(recorder)(`reserve ${input.id}`, principal),
    release: ({ use, input, principal }) => use(recorder)(`release ${input.id}`, principal),
    decide: ({ emit, input }) => emit.decided(input),
  },
  subscriptions: [
    subscribe(sales.noted, ({ use, event: { id }, principal }) =>
      use(recorder)(`stock got ${id}`, principal),
    ),
  ],
})

const mailService = service(contract('mail', {}), database, {
  dependencies: [recorder],
  handlers: {},
  subscriptions: [
    subscribe(sales.noted, ({ use, event: { id }, principal }) =>
      use(recorder)(`mail got ${id}`, principal),
    ),
  ],
})

/** Starts the system. Only one can run at a time. A user is written as `ada@acme`. */
export async function startTenants({ settings = {}, hasJobs = false } = {}) {
  seen.clear()
  const works: Work[] = []
  const shop = system('shop', {
    services: [declareSales(works, hasJobs), stockService, mailService],
  })
  const issuer = createTestIssuer({ system: shop })
  const url = await freshPostgresUrl()
  const environment = {
    ...issuer.environment,
    ...settings,
    PORT: '0',
    DATABASE_URL_SALES: url,
    DATABASE_URL_STOCK: await freshPostgresUrl(),
    DATABASE_URL_MAIL: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
  }
  const running = await serve(shop, { environment })
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const db = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  const tokens: string[] = []
  const post = async (user: string | undefined, path: string, body: object): Promise<number> => {
    const headers = new Headers({
      'content-type': 'application/json',
      'idempotency-key': crypto.randomUUID(),
    })
    if (user !== undefined) {
      const [sub = '', org] = user.split('@')
      tokens.push(issuer.token({ sub, org }))
      headers.set('authorization', `Bearer ${tokens.at(-1)}`)
    }
    // A loaded machine can make the service shed load.
    return eventually(async () => {
      const response = await fetch(running.origin + path, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      })
      await response.arrayBuffer()
      return response.status <= 500 && response.status
    })
  }
  const send = async (user: string | undefined, work: Work) =>
    post(user, '/run', { work: works.push(work) - 1 })
  return {
    db,
    tokens,
    seen,
    send,
    /** Runs a handler for a user, and returns its result. */
    async as<T>(
      user: string | undefined,
      run: (...args: Parameters<NonNullable<Work['run']>>) => T,
    ) {
      let result: Awaited<T> | undefined
      const status = await send(user, { run: async (context) => (result = await run(context)) })
      assert.ok(status < 300, `the status is ${status}`)
      return result
    },
    decide: async (user: string | undefined, decision: z.infer<typeof Decision>) =>
      post(user, '/decide', decision),
    /** Waits until all of these lines have been recorded. */
    async until(...lines: readonly string[]) {
      await eventually(() => lines.every((line) => seen.has(line))).catch(() =>
        assert.deepEqual([...seen], lines),
      )
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([running.drain(), db.close()])
    },
  }
}
