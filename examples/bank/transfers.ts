/**
 * Three ways to move money between two accounts: a conditional update, row locks, and an incorrect
 * read-modify-write that loses updates.
 */
import type { SqlExecutor } from 'holdfast'
import type { z } from 'zod'
import type { Transfer } from './contract.ts'

/** Moves the money. Resolves to false if the source account has insufficient funds. */
export type MoveMoney = (tx: SqlExecutor, transfer: z.infer<typeof Transfer>) => Promise<boolean>

/** Checks the balance and debits the account in a single statement. */
export const moveAtomically: MoveMoney = async (tx, { source, target, cents }) => {
  const debit = await tx.query(
    'update accounts set cents = cents - $2 where id = $1 and cents >= $2',
    [source, cents],
  )
  if (debit.rowCount === 0) return false
  await tx.query('update accounts set cents = cents + $2 where id = $1', [target, cents])
  return true
}

/** Locks both rows before reading them. Locking in ID order prevents deadlocks. */
export const moveWithLock: MoveMoney = async (tx, { source, target, cents }) => {
  const { rows } = await tx.query<{ id: string; cents: number }>(
    'select id, cents from accounts where id in ($1, $2) order by id for update',
    [source, target],
  )
  return writeBalances(tx, new Map(rows.map((row) => [row.id, row.cents])), {
    source,
    target,
    cents,
  })
}

/**
 * Incorrect: another transfer can commit between the read and the write, and is then overwritten.
 */
export const moveWithoutLock: MoveMoney = async (tx, { source, target, cents }) => {
  const { rows } = await tx.query<{ id: string; cents: number }>(
    'select id, cents from accounts where id in ($1, $2)',
    [source, target],
  )
  return writeBalances(tx, new Map(rows.map((row) => [row.id, row.cents])), {
    source,
    target,
    cents,
  })
}

async function writeBalances(
  tx: SqlExecutor,
  balances: ReadonlyMap<string, number>,
  transfer: { readonly source: string; readonly target: string; readonly cents: number },
): Promise<boolean> {
  const { source, target, cents } = transfer
  const remaining = (balances.get(source) ?? 0) - cents
  if (remaining < 0) return false
  if (source === target) return true
  const setBalance = 'update accounts set cents = $2 where id = $1'
  await tx.query(setBalance, [source, remaining])
  await tx.query(setBalance, [target, (balances.get(target) ?? 0) + cents])
  return true
}
