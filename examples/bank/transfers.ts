/**
 * Three ways to move money between two accounts: locks, expected versions, and an incorrect
 * read-modify-write that loses updates.
 */
import type { SqlExecutor } from 'holdfast'
import type { StreamState, StreamWriter } from 'holdfast/event-sourcing'
import type { z } from 'zod'
import { account } from './account.ts'
import type { Transfer } from './contract.ts'

interface Context {
  readonly tx: SqlExecutor
  readonly streams: StreamWriter
  readonly input: z.infer<typeof Transfer>
}

/** Moves the money. Resolves to false if the source account has insufficient funds. */
export type MoveMoney = (context: Context) => Promise<boolean>

/** Locks both accounts while reading them, so a concurrent transfer waits. */
export const moveWithLock: MoveMoney = (context) =>
  move(context, { read: (id) => context.streams.load(account, id), expect: (version) => version })

/** Reads without a lock. If an account has changed since, the transfer fails with status 409. */
export const moveOptimistically: MoveMoney = (context) =>
  move(context, { read: (id) => context.streams.read(account, id), expect: (version) => version })

/** Incorrect: another transfer can commit between the read and the write, and goes unnoticed. */
export const moveWithoutLock: MoveMoney = (context) =>
  move(context, { read: (id) => context.streams.read(account, id), expect: () => 'any' })

interface Strategy {
  readonly read: (id: string) => Promise<StreamState<{ cents: number }>>
  readonly expect: (version: number) => number | 'any'
}

async function move({ tx, streams, input }: Context, { read, expect }: Strategy): Promise<boolean> {
  const { id: transferId, source, target, cents } = input
  // Locking in ID order prevents deadlocks.
  const ids = [...new Set([source, target])].toSorted()
  const accounts = await Promise.all(ids.map(async (id) => ({ id, ...(await read(id)) })))
  if (accounts.some(({ id, state }) => id === source && state.cents < cents)) return false
  for (const { id, state, version } of accounts) {
    const data = { account: id, transferId, cents }
    const debits = id === source ? [{ type: 'debited', data } as const] : []
    const credits = id === target ? [{ type: 'credited', data } as const] : []
    await streams.append(account, id, [...debits, ...credits], { expectedVersion: expect(version) })
    const balance = state.cents + cents * (credits.length - debits.length)
    await tx.query('update accounts set cents = $2 where id = $1', [id, balance])
  }
  return true
}
