/**
 * What the databases of the combined system must contain once its work has finished.
 */
import assert from 'node:assert/strict'
import { DECLINED_ID } from './ledger.ts'
import { sum, type Tenant } from './tenants.ts'

/** Runs a statement on every shard of a service, and returns all rows. */
export type ReadRows = (
  service: string,
  text: string,
) => Promise<readonly Record<string, unknown>[]>

const depositsOf = ({ deposits }: Tenant) => deposits.map((cents, n) => `deposit-${n} ${cents}`)

interface CheckOptions {
  readonly mayWorkflowsBeCanceled: boolean
  /** If true, the rows of other tenants are left out. */
  readonly hasOtherTenants?: boolean
}

/** Asserts that each acknowledged request has had each of its effects once, and for its own tenant. */
export async function assertNothingLostOrLeaked(
  read: ReadRows,
  tenants: readonly Tenant[],
  { mayWorkflowsBeCanceled, hasOtherTenants = false }: CheckOptions,
): Promise<void> {
  const readLines = async (service: string, table: string, columns: string): Promise<string[]> => {
    const rows = await read(
      service,
      `select concat_ws(' ', tenant, ${columns}) as line from ${table}`,
    )
    return rows
      .map(({ line }) => String(line))
      .filter((line) => !hasOtherTenants || tenants.some(({ name }) => line.startsWith(`${name} `)))
      .toSorted()
  }
  const assertTable = async (
    service: string,
    table: string,
    columns: string,
    linesOf: (tenant: Tenant) => readonly string[],
  ): Promise<void> => {
    const expected = tenants.flatMap((each) => linesOf(each).map((line) => `${each.name} ${line}`))
    const [actual, missing] = [await readLines(service, table, columns), new Set(expected)]
    const unexpected = actual.filter((line) => !missing.delete(line))
    assert.ok(
      unexpected.length + missing.size === 0,
      `${table} lacks [${[...missing].join('; ')}] and has [${unexpected.join('; ')}]`,
    )
  }
  const statuses = await readLines('wallets', 'payout', 'id, status')
  const holds = await readLines('ledger', 'hold', 'id')
  const payoutsOf = ({ name, payouts }: Tenant) =>
    payouts.map((cents, n) => {
      const id = `payout-${n}`
      const isCanceled = mayWorkflowsBeCanceled && statuses.includes(`${name} ${id} failed`)
      const isHeld = !isCanceled || holds.includes(`${name} ${id}`)
      return { id, cents, isHeld, isPaid: !isCanceled && id !== DECLINED_ID }
    })
  const changesOf = (tenant: Tenant) => [
    ...tenant.deposits,
    ...payoutsOf(tenant).flatMap(({ cents, isPaid }) => (isPaid ? -cents : [])),
  ]

  await assertTable('wallets', 'deposit', 'id, cents', depositsOf)
  await assertTable('ledger', 'booking', 'id, cents', depositsOf)
  await assertTable('wallets', 'reminder', 'id, times', ({ deposits }) =>
    deposits.map((_, n) => `deposit-${n} 1`),
  )
  // The simulator also cancels jobs.
  const canceled = await read(
    'wallets',
    `select tenant, input->>'id' as id from hf.job where is_canceled`,
  )
  const isKept = ({ name }: Tenant, id: string): boolean =>
    !canceled.some((each) => each['tenant'] === name && each['id'] === id)
  await assertTable('wallets', `receipt where pages <> 'a'`, 'id, pages', (tenant) =>
    [
      ...tenant.deposits.map((_, n) => `deposit-${n}`),
      ...payoutsOf(tenant).flatMap(({ id, isPaid }) => (isPaid ? id : [])),
    ]
      .filter((id) => isKept(tenant, id))
      .map((id) => `${id} ab`),
  )
  await assertTable('ledger', 'note', 'id, cents', ({ notes }) =>
    notes.map((cents, n) => `note-${n} ${cents}`),
  )
  await assertTable('wallets', 'payout', 'id, status', (tenant) =>
    payoutsOf(tenant).map(({ id, isPaid }) => `${id} ${isPaid ? 'paid' : 'failed'}`),
  )
  await assertTable('ledger', 'hold', 'id, status', (tenant) =>
    payoutsOf(tenant)
      .filter(({ isHeld }) => isHeld)
      .flatMap(({ id, isPaid }) => [`${id} held`, `${id} ${isPaid ? 'settled' : 'released'}`]),
  )
  for (const table of ['balance_v1', 'balance_v2']) {
    await assertTable('wallets', table, 'cents, versions', (tenant) => {
      const changes = changesOf(tenant)
      return [`${sum(changes)} {${changes.map((_, index) => index + 1).join(',')}}`]
    })
  }
  // The deposits must be in order. A payout can end before or after a deposit.
  await assertTable(
    'reports',
    'statement',
    'array(select a from unnest(amounts) with ordinality as t (a, n) order by least(a, 0), n)',
    (tenant) => {
      const changes = changesOf(tenant).toSorted((a, b) => Math.min(a, 0) - Math.min(b, 0))
      return [`{${changes.join(',')}}`]
    },
  )
}

/** Asserts that the leader and the schedule have run, and that neither has repeated a round or a slot. */
export async function assertBackgroundWorkRanOnce(read: ReadRows): Promise<void> {
  const rounds = await read('reports', 'select n from round order by token, n')
  assert.ok(rounds.length > 0, 'the leader has run')
  assert.deepEqual(
    rounds.map(({ n }) => n),
    rounds.map((_, index) => index + 1),
  )
  assert.deepEqual(await read('wallets', 'select distinct runs from slot'), [{ runs: 1 }])
}
