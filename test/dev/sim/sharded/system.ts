/**
 * A sharded bank with every kind of state that must move with a bucket: rows, idempotency records,
 * ordered and delayed events, dead letters, and workflows that call, sleep and wait for an event.
 */
import assert from 'node:assert/strict'
import { event, on, workflow, type SqlExecutor, subscribe } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { scatterGather, sharded } from 'holdfast/sharding'
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import { z } from 'zod'

const Request = z.object({ account: z.string(), id: z.string() })
const Posted = z.object({ account: z.string(), version: z.int(), what: z.string() })
type Request = z.infer<typeof Request>

/** The audit service always fails to process the event of this deposit. */
export const POISON = 'poison'

export const bank = contract('bank', {
  deposit: command({ input: Request, output: z.int(), idempotencyKey: ({ id }) => id }),
  hold: command({ input: Request, idempotencyKey: ({ id }) => id }),
  version: query({ input: z.object({ account: z.string() }), output: z.int() }),
  accounts: query({ input: z.object({}), output: z.array(z.string()) }),
  posted: event({ payload: Posted, orderingKey: ({ account }) => account }),
  reminded: event({ payload: Request, orderingKey: ({ account }) => account }),
})

const audit = contract('audit', {
  review: command({ input: Request, idempotencyKey: 'from-caller' }),
  withdraw: compensation('review'),
  approved: event({ payload: Request, orderingKey: ({ id }) => id }),
})

export const database = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { accounts: 'account', entries: 'account' },
  buckets: 8,
  shards: ['a', 'b', 'c'],
})

async function post(tx: SqlExecutor, account: string, what: string, cents: number) {
  const { rows } = await tx.query<{ version: number }>(
    `insert into accounts values ($1, $2, 1) on conflict (account)
     do update set cents = accounts.cents + $2, version = accounts.version + 1 returning version`,
    [account, cents],
  )
  const version = rows[0]?.version ?? 0
  await tx.query('insert into entries values ($1, $2, $3)', [account, version, what])
  return { account, version, what }
}

const reviews = edge(audit, { only: ['review', 'withdraw'], deadline: '2s' })

const hold = workflow(bank, database, {
  name: 'hold',
  input: Request,
  id: ({ id }) => id,
  shardBy: ({ input }) => input.account,
  retry: { maxDelay: '2s' },
  events: {
    approved: on(audit.approved, ({ id }) => id, {
      shardBy: ({ event: approval }) => approval.account,
    }),
  },
  async run(w, request) {
    const { id, account } = request
    await w.transaction(
      'take',
      async ({ tx, emit }) => emit.posted(await post(tx, account, `take ${id}`, -1)),
      {
        compensate: async ({ tx, emit }) => emit.posted(await post(tx, account, `return ${id}`, 1)),
      },
    )
    await w.call('review', reviews.review, request, { compensate: reviews.withdraw })
    await w.sleep('cool', '300ms')
    if (!(await w.wait('approval', 'approved', { timeout: '1h' }))) w.abort('unapproved')
    await w.transaction(
      'settle',
      async ({ tx, emit }) => emit.posted(await post(tx, account, `settle ${id}`, 1)),
      { pivot: true },
    )
  },
})

const byAccount = ({ input }: { input: { account: string } }): string => input.account

const bankService = service(bank, database, {
  uses: [reviews],
  workflows: [hold],
  shardBy: { deposit: byAccount, hold: byAccount, version: byAccount, accounts: 'all-shards' },
  handlers: {
    deposit: async ({ tx, input, emit }) => {
      const posted = await post(tx, input.account, `deposit ${input.id}`, 10)
      emit.posted(posted)
      return posted.version
    },
    hold: async ({ input, workflows, emit }) => {
      await workflows.start(hold, input)
      emit.reminded(input, { delay: '1s' })
    },
    version: async ({ tx, input }) => {
      const text = 'select version from accounts where account = $1'
      return (await tx.query<{ version: number }>(text, [input.account])).rows[0]?.version ?? 0
    },
    accounts: scatterGather({
      maxRowsPerShard: 100,
      scatter: async ({ tx, owned }) =>
        (
          await tx.query<{ account: string }>(
            `select account from accounts where ${owned('account')}`,
          )
        ).rows,
      gather: ({ rows }) => rows.map(({ account }) => account).toSorted(),
    }),
  },
  subscriptions: [
    subscribe(
      bank.reminded,
      async ({ tx, event: { account, id }, emit }) =>
        emit.posted(await post(tx, account, `remind ${id}`, 0)),
      { shardBy: ({ event: reminder }) => reminder.account },
    ),
  ],
})

/** `maxAttempts` is the number of attempts after which the audit service gives up an event. */
export function createShardedBank(maxAttempts: number): System {
  const migrations = new URL('./audit-migrations/', import.meta.url)
  const auditService = service(audit, sql({ migrations }), {
    handlers: {
      review: ({ input, emit }) => emit.approved(input, { delay: '500ms' }),
      withdraw: () => {},
    },
    subscriptions: [
      subscribe(
        bank.posted,
        async ({ tx, event: { account, version, what } }) => {
          if (what === `deposit ${POISON}`) throw new Error('poisoned')
          await tx.query('insert into seen (account, version) values ($1, $2)', [account, version])
        },
        { retry: { maxAttempts, maxDelay: '30s' } },
      ),
    ],
  })
  return system('sharded', { services: [bankService, auditService] })
}

export const shardedBank = createShardedBank(12)

/** The entries that the acknowledged requests must have caused, and the IDs of their workflows. */
let expected = { entries: [] as string[], holds: [] as string[] }

/** Deposits, and checks that a read and a listing that follow it see the deposit once. */
export async function deposit(w: WorkloadContext, request: Request): Promise<void> {
  const client = w.client(bank)
  const made = await w.retryUntilResolved(() => client.deposit.outcome(request))
  const read = await w.retryUntilResolved(() => client.version.outcome(request))
  const listed = await w.retryUntilResolved(() => client.accounts.outcome({}))
  assert.ok(made.kind === 'ok' && read.kind === 'ok' && listed.kind === 'ok')
  assert.ok(read.value >= made.value, 'a read saw an old copy')
  assert.equal(listed.value.filter((each) => each === request.account).length, 1)
  expected.entries.push(`deposit ${request.id}`)
}

/** Each account starts a workflow and makes deposits. At the end, the first deposit is sent again. */
export function bankScenario(size: { accounts: number; deposits: number }): Scenario {
  const useAccount = async (w: WorkloadContext, account: string): Promise<void> => {
    const client = w.client(bank)
    const held = { account, id: `h-${account}` }
    await w.retryUntilResolved(() => client.hold.outcome(held))
    expected.holds.push(held.id)
    expected.entries.push(`remind ${held.id}`)
    for (let count = 0; count < size.deposits; count += 1) {
      await deposit(w, { account, id: `${account}-${count}` })
      await w.sleep(`${w.random.integer(200)}ms`)
    }
    await w.sleep('1s')
    await w.retryUntilResolved(() => client.deposit.outcome({ account, id: `${account}-0` }))
  }
  return {
    workload: async (w) => {
      expected = { entries: [], holds: [] }
      await w.concurrently(size.accounts, async (index) => useAccount(w, `account${index}`))
    },
    always: {
      'each account has one entry per version': async ({ sql: read }) =>
        assert.deepEqual(
          await read('bank')`select account from accounts
            where version <> (select count(*) from entries where entries.account = accounts.account)`,
          [],
        ),
      'the events of an account arrive in order, without gaps or repeats': async ({ sql: read }) =>
        assert.deepEqual(
          await read('audit')`select * from (select account, version,
            row_number() over (partition by account order by arrival) from seen) as s where version <> row_number`,
          [],
        ),
    },
    finally: {
      'each deposit and each timer has taken effect once': async ({ sql: read }) => {
        const rows = await read('bank')`select what from entries where what ~ '^(deposit|remind)'`
        assert.deepEqual(
          rows.map(({ what }) => String(what)).toSorted(),
          expected.entries.toSorted(),
        )
      },
      'each workflow has ended, and each of its steps has taken effect once': async ({
        sql: read,
      }) => {
        const rows = await read('bank')`
          select run_id as id, status, checkpoint->'failure' is null as is_successful, cancel_reason is not null as is_canceled,
            (select string_agg(split_part(what, ' ', 1), ' ' order by version)
             from entries where what ~ ('^(take|return|settle) ' || run_id || '$')) as steps
          from hf.job where name = 'workflow:hold'`
        assert.deepEqual(rows.map(({ id }) => String(id)).toSorted(), expected.holds.toSorted())
        for (const {
          status,
          steps,
          is_successful: isSuccessful,
          is_canceled: isCanceled,
        } of rows) {
          assert.equal(status, 'completed')
          if (isSuccessful) assert.equal(steps, 'take settle')
          else assert.ok(isCanceled && (steps ?? 'take return') === 'take return', String(steps))
        }
      },
      'every event has arrived': async ({ sql: read }) =>
        assert.deepEqual(
          await read('audit')`select count(*)::int from seen`,
          await read('bank')`select count(*)::int from entries`,
        ),
    },
  }
}
