/**
 * S7: only the latest state is known.
 *
 * A bank has taken deposits for some time when a report is added. If the bank overwrites a balance
 * and emits an event, the report never learns about the earlier deposits. With a stream, a follower
 * receives all of them once, although both services crash during the hand-over.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, type SqlExecutor, subscribe } from 'holdfast'
import { command, contract, edge, service, sql, system, type System } from 'holdfast/services'
import { follow, stream, streamHistory } from 'holdfast/event-sourcing'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { z } from 'zod'
import { readerDatabase, reports } from '../extensions/event-sourcing/streams/accounts.ts'
import { byLevel } from '../support/level.ts'
import { assertProtected } from '../support/seeds.ts'

const Deposit = z.object({ account: z.string(), cents: z.int() })

const bank = contract('bank', {
  deposit: command({ input: Deposit, idempotencyKey: ({ cents }) => String(cents) }),
  deposited: event({ payload: Deposit, orderingKey: ({ account }) => account }),
  history: streamHistory(),
})

/** Its migration contains the past: 210 deposits of one cent, both as balances and as events. */
const database = sql({ migrations: new URL('./support/lost-history/', import.meta.url) })

const ADD = 'update balance set cents = cents + $2 where account = $1'

async function record(tx: SqlExecutor, data: z.infer<typeof Deposit>, version?: number) {
  const row = [data.account, version ?? null, JSON.stringify(data)]
  await tx.query(
    'insert into seen (account, version, payload) values ($1, $2, $3::text::jsonb)',
    row,
  )
}

function withLatestState(): System {
  const owner = service(bank, database, {
    handlers: {
      deposit: async ({ tx, emit, input }) => {
        await tx.query(ADD, [input.account, input.cents])
        emit.deposited(input)
      },
      history: () => ({ entries: [], isLast: true }),
    },
  })
  const report = service(reports, readerDatabase, {
    subscriptions: [subscribe(bank.deposited, ({ tx, event: data }) => record(tx, data))],
    handlers: {},
  })
  return system('banking', { services: [owner, report] })
}

function withStream(): System {
  const accounts = stream('account', {
    events: [bank.deposited],
    initial: () => 0,
    evolve: (cents, { data }) => cents + data.cents,
    snapshot: { schema: z.int(), every: 4 },
  })
  const owner = service(bank, database, {
    streams: [accounts],
    handlers: {
      deposit: async ({ tx, streams, input: data }) => {
        const { state, version: expectedVersion } = await streams.load(accounts, data.account)
        await streams.append(
          accounts,
          data.account,
          { type: 'deposited', data },
          { expectedVersion },
        )
        await tx.query('update balance set cents = $2 where account = $1', [
          data.account,
          state + data.cents,
        ])
      },
      history: ({ streams, input }) => streams.feed(accounts, input),
    },
  })
  const toBank = edge(bank, { only: ['history'], deadline: '2s' })
  const report = service(reports, readerDatabase, {
    uses: [toBank],
    followers: [
      follow('seen', { history: toBank.history, events: [bank.deposited] }, ({ tx, event: each }) =>
        record(tx, each.data, each.version),
      ),
    ],
    handlers: {},
  })
  return system('banking', { services: [owner, report] })
}

const EXPLAINED = 'the report explains each balance'

async function simulateReport(
  banking: System,
  options: Pick<SimulateOptions, 'seeds' | 'recoveryTimeout'>,
): Promise<SimulationResult> {
  return simulate(banking, {
    ...options,
    instances: { bank: [1, 2], reports: [1, 2] },
    workload: (w) =>
      w.concurrently(12, async (n) => {
        // The account 'a0' gets no new deposit, so only the history can explain it.
        const input = { account: `a${1 + (n % 2)}`, cents: 10 + n }
        await w.retryUntilResolved(() => w.client(bank).deposit.outcome(input))
      }),
    eventually: {
      [EXPLAINED]: async ({ sql: of }) =>
        assert.deepEqual(
          [
            ...(await of(
              'reports',
            )`select account, sum((payload ->> 'cents')::int)::int as cents from seen group by 1 order by 1`),
          ],
          [...(await of('bank')`select account, cents from balance order by 1`)],
        ),
    },
    finally: {
      'each stream is applied in order': async ({ sql: of }) =>
        (
          await of('reports')`
          select from (select version, row_number() over (partition by account order by place) as n from seen) as applied
          where version <> n`
        ).length === 0,
    },
  })
}

test('with only the latest state, a new report cannot explain the balances', async () => {
  const { violations } = await simulateReport(withLatestState(), {
    seeds: 1,
    recoveryTimeout: byLevel({ push: '60s', full: '600s' } as const),
  })

  assert.deepEqual(
    violations.map(({ check }) => check),
    [EXPLAINED],
  )
})

test('with a stream, a new report receives every deposit once and in order, under faults', async () => {
  const result = await simulateReport(withStream(), { seeds: byLevel({ push: 3, full: 10 }) })

  assertProtected(result, ['crash'])
})
