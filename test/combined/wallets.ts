/**
 * The wallets: sharded by tenant, with a stream, a projection, a workflow, jobs, a delayed event and a schedule.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { job, on, workflow, schedule, type HandlerExecutor, subscribe } from 'holdfast'
import { edge, requirePrincipal, type Service, service, sql } from 'holdfast/services'
import { type Projection, projection, stream } from 'holdfast/event-sourcing'
import { scatterGather, sharded } from 'holdfast/sharding'
import { z } from 'zod'
import {
  amountsIn,
  authenticate,
  isFrozen,
  ledger,
  OwnedAmount,
  type Release,
  setFrozen,
  STREAM_ID,
  TENANT_ROLE,
  wallets,
} from './contracts.ts'
import { approvalTimeout, durability, retention, workflowTimeout } from './profile.ts'

export const TABLES = [
  'deposit',
  'reminder',
  'payout',
  'receipt',
  'frozen',
  'balance_v1',
  'balance_v2',
]

export const database = sharded(
  sql({ migrations: new URL('./wallets/', import.meta.url), durability }),
  {
    tables: Object.fromEntries(TABLES.map((table) => [table, 'tenant'])),
    unshardedTables: ['slot'],
    buckets: 16,
    shards: ['a', 'b'],
  },
)

const toLedger = edge(ledger, { deadline: '3s', only: ['hold', 'release', 'settle'] })

const wallet = stream('wallet', {
  events: [wallets.changed],
  initial: () => 0,
  evolve: (cents, { data }) => cents + data.cents,
  shardBy: ({ tenant }) => tenant,
})

const balances = (version: number): Projection<HandlerExecutor> =>
  projection('balances', {
    version,
    streams: [wallet],
    tables: [`balance_v${version}`],
    async apply({ tx, events }) {
      for (const event of events) {
        await tx.query(
          `insert into balance_v${version} as old (cents, versions) values ($1, array[$2::int])
           on conflict (tenant) do update set cents = old.cents + $1, versions = old.versions || $2::int`,
          [event.data.cents, event.version],
        )
      }
    },
  })

/** A frozen tenant's jobs hold their slots for a while, and then ask to run again. */
const receipt = job(wallets, database, {
  name: 'receipt',
  input: OwnedAmount,
  checkpoint: z.boolean(),
  shardBy: ({ input }) => input.tenant,
  concurrency: { max: 8, maxPerKey: 2 },
  rate: { maxPerKey: 20, per: '1s' },
  retention,
  async run({ input: { id }, checkpoint, read, transaction, complete, retryAfter }) {
    if (checkpoint !== true) {
      await transaction(({ tx, saveCheckpoint }) => {
        tx.defer(`insert into receipt (id, pages) values ($1, 'a')`, [id])
        return saveCheckpoint(true)
      })
    }
    if (await read(isFrozen)) return sleep(2_000, retryAfter('1s'))
    return complete(({ tx }) =>
      tx.defer(`update receipt set pages = pages || 'b' where id = $1`, [id]),
    )
  },
})

const payout = workflow(wallets, database, {
  name: 'payout',
  input: OwnedAmount,
  id: ({ id }) => id,
  shardBy: ({ input }) => input.tenant,
  // Faults can keep a tenant frozen for longer than the default attempts last, and its payouts must still succeed.
  retry: { maxAttempts: 1_000, maxDelay: '2s' },
  deadline: workflowTimeout,
  retention,
  events: {
    approved: on(ledger.approved, ({ id }) => id, { shardBy: ({ event }) => event.tenant }),
  },
  async run(w, amount) {
    const { id, cents } = amount
    await w.step(
      'review',
      async ({ read }) => {
        if (await read(isFrozen)) await sleep(300)
      },
      { compensate: false },
    )
    await w.call('hold', toLedger.hold, amount, { compensate: toLedger.release })
    const approval = await w.wait('approval', 'approved', { timeout: approvalTimeout })
    if (approval === undefined) w.abort('not-approved')
    await w.sleep('coolOff', '500ms')
    await w.call('settle', toLedger.settle, amount, { pivot: true })
    await w.transaction('debit', async ({ streams }) => {
      const data = { id, cents: -cents }
      await streams.append(wallet, STREAM_ID, { type: 'changed', data }, { expectedVersion: 'any' })
    })
    await w.child('receipt', receipt, amount)
    await w.transaction('notify', ({ tx }) =>
      tx.defer(`update payout set status = 'paid' where id = $1`, [id]),
    )
  },
  onCompensated: async ({ tx, id }) => {
    await tx.query(`update payout set status = 'failed' where id = $1`, [id])
  },
})

function countReminder(tx: HandlerExecutor, id: string): void {
  tx.defer(
    `insert into reminder as old (id, times) values ($1, 1)
     on conflict (tenant, id) do update set times = old.times + 1`,
    [id],
  )
}

const tick = schedule<typeof wallets>({
  name: 'tick',
  cron: '*/2 * * * * *',
  timeout: '3s',
  run: async ({ tx, scheduledAt }) => {
    await tx.query(
      'insert into slot as old values ($1, 1) on conflict (at) do update set runs = old.runs + 1',
      [scheduledAt],
    )
  },
})

const byTenant = ({ principal }: { principal?: { tenant: string } | undefined }) =>
  principal?.tenant

export function declareWallets(release: Release): Service {
  return service(wallets, database, {
    uses: [toLedger],
    authenticate,
    authorize: {
      deposit: 'authenticated',
      payOut: 'authenticated',
      freeze: 'authenticated',
      balance: 'authenticated',
      // Denies the request unless the rule's statements run as the tenant.
      overview: async ({ principal, db }) => {
        const { rows } = await db.query<{ tenant: string }>('select distinct tenant from deposit')
        return rows.length === 1 && rows[0]?.tenant === principal.tenant
      },
    },
    tenancy: {
      role: TENANT_ROLE,
      withoutTenant: ['allDeposits', ...(release === 1 ? [] : ['schedule:tick'])],
    },
    shardBy: {
      deposit: byTenant,
      payOut: byTenant,
      freeze: byTenant,
      overview: byTenant,
      balance: byTenant,
      allDeposits: 'all-shards',
    },
    streams: [wallet],
    projections: release === 1 ? [balances(1)] : [balances(1), balances(2)],
    workflows: [payout],
    jobs: [receipt],
    schedules: release === 1 ? [] : [tick],
    subscriptions: [
      subscribe(wallets.reminded, ({ tx, event }) => countReminder(tx, event.id), {
        shardBy: ({ event }) => event.tenant,
        concurrency: 3,
      }),
    ],
    handlers: {
      async deposit({ tx, streams, emit, jobs, principal, input: data }) {
        await tx.query('insert into deposit (id, cents) values ($1, $2)', [data.id, data.cents])
        await streams.append(
          wallet,
          STREAM_ID,
          { type: 'changed', data },
          { expectedVersion: 'any' },
        )
        emit.deposited(data)
        const reminder = { ...data, tenant: requirePrincipal(principal).tenant }
        emit.reminded(reminder, { delay: '2s' })
        await jobs.enqueue(receipt, reminder)
      },
      async payOut({ tx, workflows, principal, input }) {
        tx.defer(`insert into payout (id, status) values ($1, 'pending')`, [input.id])
        await workflows.start(payout, { ...input, tenant: requirePrincipal(principal).tenant })
      },
      async freeze({ tx, input }) {
        await setFrozen(tx, input)
      },
      async overview({ tx }) {
        const { rows } = await tx.query<{ id: string; status: string }>('select * from payout')
        const payouts = Object.fromEntries(rows.map(({ id, status }) => [id, status]))
        return { deposits: await amountsIn(tx, 'deposit'), payouts }
      },
      async balance({ tx, projections }) {
        const [cents = 0] = await amountsIn(tx, `balance_v${await projections.version('balances')}`)
        return cents
      },
      allDeposits: scatterGather({
        maxRowsPerShard: 5_000,
        scatter: async ({ tx, owned }) => {
          const text = `select * from all_deposits() where ${owned('tenant')}`
          return (await tx.query<z.infer<typeof OwnedAmount>>(text)).rows
        },
        gather: ({ rows }) => [...rows],
      }),
    },
  })
}
