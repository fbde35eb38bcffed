/** Sends keyed commands for a thousand tenants while the cluster crashes and changes, and counts their effects. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { event, type HandlerExecutor, job, subscribe, workflow } from 'holdfast'
import { command, contract, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { type CitusCluster, startCitus } from '../support/citus-cluster.ts'
import {
  byTenantKey,
  Member,
  start,
  type Started,
  writeMigrations,
} from '../support/citus-services.ts'

const TENANTS = 1_000
const CLIENTS = 8
const RUN_MS_MAX = 1_500_000

const Payment = z.object({ id: z.int() })
const bank = contract(
  'bank',
  {
    pay: command({
      input: Payment,
      idempotencyKey: ({ id }) => String(id),
      idempotencyScope: 'principal',
      http: { route: 'POST /pay' },
    }),
    paid: event({ payload: Payment }),
  },
  { principal: Member },
)

// No table has a unique constraint, which would hide a repeated effect. `receipt` has another key.
const database = distributed(
  sql({
    migrations: writeMigrations(`
      create role bank_tenant login;
      grant usage on schema bank to bank_tenant;
      create table payment (tenant text, id int, step int default 0);
      create index on payment (tenant, id);
      alter table payment replica identity full;
      create table effect (tenant text, id int, kind text, has_found boolean);
      create table receipt (id int);
      select create_distributed_table('payment', 'tenant');
      select create_distributed_table('effect', 'tenant');
      select create_distributed_table('receipt', 'id');
      grant select, insert, update on payment, effect, receipt to bank_tenant;
      comment on table effect is 'holdfast:shared';
      comment on table receipt is 'holdfast:shared';
      alter table payment enable row level security;
      create policy tenant on payment using (tenant = current_setting('holdfast.tenant', true))`),
  }),
)

const tenantOf = (id: number): string => `tenant${id % TENANTS}`
const hasReceipt = (id: number): boolean => id % 10 === 0

/** Records an effect, and whether the work could see what the transaction before it had written. */
async function record(tx: HandlerExecutor, id: number, kind: string, step = 0): Promise<void> {
  const found = 'select id from payment where tenant = $1 and id = $2 and step >= $3'
  const { rowCount } = await tx.query(found, [tenantOf(id), id, step])
  tx.defer('insert into effect values ($1, $2, $3, $4)', [tenantOf(id), id, kind, rowCount > 0])
}

const ship = job(bank, database, {
  name: 'ship',
  input: Payment,
  run: ({ input, complete }) => complete(({ tx }) => record(tx, input.id, 'job')),
})

const settle = workflow(bank, database, {
  name: 'settle',
  input: Payment,
  id: ({ id }) => String(id),
  async run(w, { id }) {
    await w.transaction('first', async ({ tx }) => {
      await record(tx, id, 'first step')
      tx.defer('update payment set step = 1 where tenant = $1 and id = $2', [tenantOf(id), id])
    })
    await w.transaction('second', ({ tx }) => record(tx, id, 'second step', 1))
  },
})

const bankService = service(bank, database, {
  authenticate: byTenantKey,
  authorize: { pay: 'authenticated' },
  tenancy: { role: 'bank_tenant' },
  jobs: [ship],
  workflows: [settle],
  handlers: {
    async pay({ tx, input, emit, jobs, workflows }) {
      tx.defer('insert into payment values ($1, $2)', [tenantOf(input.id), input.id])
      if (hasReceipt(input.id)) tx.defer('insert into receipt values ($1)', [input.id])
      emit.paid(input)
      await jobs.enqueue(ship, input)
      await workflows.start(settle, input)
    },
  },
  subscriptions: [subscribe(bank.paid, ({ tx, event: { id } }) => record(tx, id, 'event'))],
})

/** What went wrong. Each member counts effects, or responses. */
export interface Damage {
  readonly repeated: number
  readonly missing: number
  /** The work and the responses that came before their rows were visible. */
  readonly early: number
}

/** The size of a run. */
export interface CrashOptions {
  readonly commands: number
  readonly crashes: number
  /** Runs before the first command. */
  readonly sabotage?: (citus: CitusCluster) => Promise<void>
}

/** Runs the scenario until all work has ended. It fails unless every fault has happened. */
export async function runThroughCrashes({
  commands,
  crashes,
  sabotage,
}: CrashOptions): Promise<Damage> {
  await using citus = await startCitus()
  await using app = await start(bankService, citus.coordinator.url)
  await sabotage?.(citus)
  const untilMs = performance.now() + RUN_MS_MAX
  const wait = async (): Promise<void> => {
    assert.ok(performance.now() < untilMs, 'the run has not ended in time')
    await pause(100)
  }
  const faults = listFaults(citus, crashes)
  const share = commands / (faults.length + 1)
  const progress = { sent: 0, faults: 0, early: 0 }
  const send = async (): Promise<void> => {
    while (progress.sent < commands) {
      // The commands never get far ahead of the faults, so that each fault meets some.
      if (progress.sent >= share * (progress.faults + 2)) await wait()
      else if (!(await pay(citus, app, progress.sent++, wait))) progress.early += 1
    }
  }
  const disturb = async (): Promise<void> => {
    // The first commit is a command's, and no backlog delays its work until Citus has recovered it.
    await citus.inject({ at: /COMMIT PREPARED/, loses: 'request' })
    for (const fault of faults) {
      while (progress.sent < share * (progress.faults + 1)) await pause(5)
      await fault()
      progress.faults += 1
    }
  }
  await Promise.all([disturb(), ...Array.from({ length: CLIENTS }, send)])
  while ((await citus.query(UNFINISHED)).length > 0) await wait()
  await citus.query('select recover_prepared_transactions()')
  const damage = await countDamage(citus, commands)
  return { ...damage, early: damage.early + progress.early }
}

const UNFINISHED = `
  (select 1 from hf_bank.outbox limit 1) union all (select 1 from hf_bank.waiting_event limit 1)
  union all (select 1 from hf_bank.job where expires_at is null limit 1)`

/** Repeats a command until it succeeds. Returns false if a retry has succeeded while its row is invisible. */
async function pay(
  citus: CitusCluster,
  app: Started,
  id: number,
  wait: () => Promise<void>,
): Promise<boolean> {
  let attempts = 1
  for (; ; attempts += 1) {
    const { status, error } = await app.post('/pay', { id }, tenantOf(id))
    if (error === undefined) break
    assert.notEqual(status, 500, `a client would not retry ${error}`)
    await wait()
  }
  if (attempts === 1) return true
  const row = `select id from payment where tenant = '${tenantOf(id)}' and id = ${id}`
  // A server may have crashed again.
  return citus.query(row).then(
    (rows) => rows.length > 0,
    () => true,
  )
}

function listFaults(citus: CitusCluster, crashes: number): readonly (() => Promise<void>)[] {
  const crash = (index: number) => async (): Promise<void> => {
    const nodes = [citus.coordinator, ...citus.workers]
    const node = nodes[index % nodes.length]
    await node?.crash()
    await node?.start()
  }
  const loseCommits = async (): Promise<void> => {
    // Without two-phase commit, most transactions send a plain COMMIT.
    for (const loses of ['request', 'response'] as const)
      for (let count = 0; count < 5; count += 1)
        await citus.inject({ at: loses === 'request' ? /COMMIT PREPARED/ : /COMMIT[\0 ]/, loses })
  }
  const grow = async (): Promise<void> => {
    await citus.addWorker()
    await citus.query("select rebalance_table_shards(shard_transfer_mode => 'force_logical')")
    const shards = `select shardid from citus_shards where nodeport = ${citus.workers.at(-1)?.port}`
    assert.ok((await citus.query(shards)).length > 0, 'the new worker has no shard')
  }
  const all = Array.from({ length: crashes }, (_, index) => crash(index))
  return [loseCommits, ...all.slice(0, crashes / 2), grow, ...all.slice(crashes / 2)]
}

async function countDamage(citus: CitusCluster, commands: number): Promise<Damage> {
  const effects = [
    ...(await citus.query<Effect>("select id, 'payment' as kind from payment")),
    ...(await citus.query<Effect>("select id, 'receipt' as kind from receipt")),
    ...(await citus.query<Effect>('select id, kind, has_found from effect')),
  ]
  const distinct = new Set(effects.map(({ id, kind }) => `${id} ${kind}`)).size
  return {
    repeated: effects.length - distinct,
    missing: commands * 5 + Math.ceil(commands / 10) - distinct,
    early: effects.filter((each) => each.has_found === false).length,
  }
}

interface Effect {
  readonly id: number
  readonly kind: string
  readonly has_found?: boolean
}
