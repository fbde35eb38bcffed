/**
 * Finds and parks an item that kills its process.
 *
 * When a process dies, the leases of all its items expire, and each item counts one crash. Only one
 * of them may be the cause. An item with `CRASHES_SUSPECT` crashes in a row is a suspect, and runs
 * apart from other suspects. If it crashes again, it is a likely cause.
 *
 * Invariants:
 *   crash-is-not-an-attempt: A crash is not a failed attempt.
 *   crashed-items-start-first: An item that has crashed has a lower rank than any priority gives, so it starts before
 *     the other items of its account. A backlog therefore cannot delay finding the cause.
 *   suspects-start-one-by-one: A worker starts suspects one at a time, so that only the count of the cause keeps
 *     growing. An item can take days, so the next suspect starts once the last has run for `isolationMs`.
 *   crashes-per-account-are-bounded: An account's other items with the name wait up to a minute for a likely cause, and
 *     all stop while `PARKED_PER_ACCOUNT_MAX` are parked. An account with a backlog of items that all kill their
 *     process therefore causes a bounded number of crashes.
 */
import { CRASHES_SUSPECT, IS_LIKELY_CAUSE_SQL } from './tables.ts'

/** After this many crashes in a row, an item waits for an operator. */
export const CRASHES_PARKED = 6

const PARKED_PER_ACCOUNT_MAX = 3

/** The stored error of an item that crashes have parked. */
export const PARKED_BY_CRASHES: string =
  `Its process stopped ${CRASHES_PARKED} times in a row while running it, and it needs an ` +
  `operator: its code may exhaust the memory or block the event loop. ` +
  `${PARKED_PER_ACCOUNT_MAX} such items of one account stop its other items with this name`

/**
 * An account whose items have to wait (crashes-per-account-are-bounded). Unless it is stopped, its suspects still run.
 */
export interface HeldAccount {
  readonly name: string
  readonly account: string
  readonly isStopped: boolean
}

/** Selects each `HeldAccount`. */
export const selectHeldAccounts = (table: string): string => `
  select name, account,
    count(*) filter (where status = 'parked') >= ${PARKED_PER_ACCOUNT_MAX} as "isStopped"
  from (
    -- The likely causes. The order makes PostgreSQL use the small index that has only those.
    select name, account, status, started_at, wake_at
    from hf.${table}
    where ${IS_LIKELY_CAUSE_SQL}
    order by crashes
  ) as item
  -- Items without a user are unrelated to each other, so their account is never held.
  where account <> ''
  group by name, account
  having count(*) filter (where status = 'parked') >= ${PARKED_PER_ACCOUNT_MAX}
    -- A likely cause has become ready or has started within the last minute.
    or bool_or(
      case status when 'ready' then wake_at when 'running' then started_at end > now() - interval '1 minute'
    )`

/**
 * Returns how long a running item with this many crashes keeps other suspects from starting
 * (suspects-start-one-by-one): 0 if it is not a suspect, 1 second for a new suspect, and 15 times as long after each
 * further crash.
 */
export function isolationMs(crashes: number): number {
  return crashes < CRASHES_SUSPECT ? 0 : 1_000 * 15 ** (crashes - CRASHES_SUSPECT)
}
