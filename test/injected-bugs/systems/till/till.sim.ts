/**
 * Customers retry deposits and withdrawals, reuse IDs with different inputs, and send commands that
 * are not idempotent.
 */
import type { Outcome } from 'holdfast/services'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { till } from './contract.ts'

const DEPOSITS = 12
const WITHDRAWALS = 4
const TICKS = 8
const TRIES_MAX = 60

/** The results that clients received. Reset for each run. */
let known = { deposits: new Map<string, string>(), ticks: 0, disagreements: 0, unresolved: 0 }

export const scenario: Scenario = {
  // Excludes `duplicate`, because a duplicated request without an idempotency key runs twice even
  // in a correct system.
  faults: [
    'request-loss',
    'response-loss',
    'delay',
    'crash',
    'process-pause',
    'partition',
    'one-way-partition',
    'flapping',
    'clock-skew',
    'clock-jump',
    'db-connection-lost',
    'sql-error',
  ],

  workload: async (w) => {
    known = { deposits: new Map(), ticks: 0, disagreements: 0, unresolved: 0 }
    await Promise.all([
      w.concurrently(DEPOSITS, (n) => deposit(w, n)),
      w.concurrently(WITHDRAWALS, (n) => withdraw(w, n)),
      w.concurrently(TICKS, () => tick(w)),
    ])
  },

  always: {
    'each balance is the sum of its entries and is not negative': async ({ sql }) => {
      const wrong = await sql('till')`
        select name from account where cents < 0 or cents <>
          (select coalesce(sum(cents), 0) from entry where account = name)`
      return wrong.length === 0
    },
    'each ID has at most one entry': async ({ sql }) => {
      const twice = await sql('till')`select id from entry group by id having count(*) > 1`
      return twice.length === 0
    },
    'no tick is applied twice': async ({ sql }) => {
      const [meter] = await sql('till')`select ticks from meter`
      return Number(meter?.['ticks']) <= TICKS
    },
    'the audit service receives each deposit once and in order': async ({ sql }) => {
      const received = await sql('audit')`
        select 1 from (select number, row_number() over (partition by account order by seq) as place
                       from received) as each
        where number <> place`
      return received.length === 0
    },
  },

  finally: {
    'every acknowledged deposit is stored': async ({ sql }) => {
      const rows = await sql('till')`select id, account || ' ' || cents as line from entry`
      const booked = new Map(rows.map((row) => [row['id'], row['line']]))
      return [...known.deposits].every(([id, line]) => booked.get(id) === line)
    },
    'every retried request eventually gets a response': () => known.unresolved === 0,
    'requests with the same ID get the same response': () => known.disagreements === 0,
    'every acknowledged tick is stored': async ({ sql }) => {
      const [meter] = await sql('till')`select ticks from meter`
      return Number(meter?.['ticks']) >= known.ticks
    },
    'the audit service receives all deposits': async ({ sql }) => {
      const [made] = await sql('till')`select sum(deposits)::int as count from account`
      const [received] = await sql('audit')`select count(*)::int as count from received`
      return made?.['count'] === received?.['count']
    },
  },
}

/**
 * Every third customer reuses the previous customer's ID with a different amount, which must be
 * rejected.
 */
async function deposit(w: WorkloadContext, n: number): Promise<void> {
  const reusesId = n % 3 === 2
  const id = `d${reusesId ? n - 1 : n}`
  const account = w.random.pick<'ada' | 'ben'>(['ada', 'ben'])
  const input = { id, account, cents: 100 + n }
  const first = await retryUntilResolved(w, () => w.client(till).deposit.outcome(input))
  if (first?.kind !== 'ok') return
  if (known.deposits.has(id)) known.disagreements += 1
  known.deposits.set(id, `${account} ${input.cents}`)
  const again = await retryUntilResolved(w, () => w.client(till).deposit.outcome(input))
  if (again?.kind !== 'ok' || again.value.number !== first.value.number) known.disagreements += 1
}

async function withdraw(w: WorkloadContext, n: number): Promise<void> {
  const account = w.random.pick<'ada' | 'ben'>(['ada', 'ben'])
  const input = { id: `w${n}`, account, cents: 250 }
  await retryUntilResolved(w, () => w.client(till).withdraw.outcome(input))
}

/** Retries only if the previous attempt definitely had no effect. */
async function tick(w: WorkloadContext): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const { kind } = await w.client(till).tick.outcome({})
    if (kind === 'ok') known.ticks += 1
    if (kind !== 'failed') return
    await w.sleep('200ms')
  }
}

/** Retries until the outcome is final. An idempotency key mismatch is also final. */
async function retryUntilResolved<Op>(
  w: WorkloadContext,
  send: () => Promise<Outcome<Op>>,
): Promise<Outcome<Op> | undefined> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const outcome = await send()
    if (outcome.kind === 'ok' || outcome.kind === 'refused') return outcome
    if ('error' in outcome && outcome.error.code === 'HF_IDEMPOTENCY_KEY_MISMATCH') return outcome
    await w.sleep('1s')
  }
  known.unresolved += 1
  return undefined
}
