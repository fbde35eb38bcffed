/**
 * The inbox: one row for each thing that was done, inserted before it is done.
 *
 * Intuition: the row and the effect commit together, so the unique constraint decides who acts. A
 * duplicate that arrives meanwhile waits at the constraint; when the first commits it finds the row
 * and its reply, when the first rolls back it becomes the first. There is no state "in progress",
 * so a crash leaves nothing to clean up.
 *
 * Invariants:
 *   I1. `claim` is the first statement of the transaction that has the effect.
 *   I2. `prior` is a statement of its own: in one statement with the insert it would read the
 *       snapshot from before the winner committed, and find nothing.
 *   I3. A reply is kept as the bytes that were sent, so that a replay is the same to the byte.
 *   I4. A transaction that reports an earlier claim locks that claim's row. With synchronous replication, a
 *       row can be visible on the primary before any standby has it: after a restart of the primary, or after
 *       the original's wait was canceled. A read-only commit does not wait for the standby. A row lock writes
 *       WAL, so the commit waits, and a standby that confirms it also has the earlier WAL of the original.
 *
 * Source: IETF draft idempotency-key-header; ADR 0017.
 */
import type { Rows } from '../model/index.ts'
import type { Statement, Database } from '../db/index.ts'

/** Whatever can run a statement; a claim needs the transaction that has the effect. */
export interface Executor {
  query<Row>(text: string, params?: readonly unknown[]): Promise<Rows<Row>>
}

/** What is claimed: `id` is unique within `scope` for as long as the row is kept. */
export interface Claim {
  /** `call:<service>.<operation>:<caller>` or `event:<edge>`. */
  readonly scope: string
  readonly id: string
  /** Of the input, where another input under the same id must be refused. */
  readonly fingerprint?: Uint8Array | undefined
}

/** What is known of something that was claimed before. */
export interface Prior {
  /** 'void': cancelled before it arrived. 'dead': given up by an operator. */
  readonly state: 'done' | 'void' | 'dead'
  readonly fingerprint: Uint8Array | undefined
  readonly status: number | undefined
  readonly reply: string | undefined
}

/** Claims the id. False if it was claimed before; waits for a concurrent claimer, at most the lock timeout. */
export async function claim(tx: Executor, { scope, id, fingerprint }: Claim): Promise<boolean> {
  const { rowCount } = await tx.query(
    'insert into hf.inbox (scope, id, fp) values ($1, $2, $3) on conflict do nothing',
    [scope, id, fingerprint ?? null],
  )
  return rowCount === 1
}

/** Claims the id for nothing, so that whoever comes for it later does nothing. False if it was claimed before. */
export async function forestall(tx: Executor, { scope, id }: Claim): Promise<boolean> {
  const inserted = await tx.query(
    "insert into hf.inbox (scope, id, state) values ($1, $2, 'void') on conflict do nothing",
    [scope, id],
  )
  return inserted.rowCount > 0
}

/** Claims each of the ids, and gives those that were not claimed before, as `claim` does. */
export async function claimAll(
  tx: Executor,
  scope: string,
  ids: readonly string[],
): Promise<ReadonlySet<string>> {
  const [only] = ids
  // The single-row insert is the common case, and is cheaper for the server.
  if (only !== undefined && ids.length === 1)
    return new Set((await claim(tx, { scope, id: only })) ? ids : [])
  const { rows } = await tx.query<{ id: string }>(
    `insert into hf.inbox (scope, id) select $1, id from unnest($2::text[]) as wanted(id)
     on conflict do nothing returning id`,
    [scope, ids],
  )
  return new Set(rows.map(({ id }) => id))
}

/** The statement that makes a commit wait until these earlier claims are replicated (I4). */
export function lockClaims(scope: string, ids: readonly string[]): Statement {
  return {
    text: 'select 1 from hf.inbox where scope = $1 and id = any($2::text[]) for key share',
    params: [scope, ids],
  }
}

/** The row of an earlier, committed claim, locked (I4); `undefined` if there is none. */
export async function prior(executor: Executor, wanted: Claim): Promise<Prior | undefined> {
  const { text, params } = finding(wanted)
  const { rows } = await executor.query<Found>(text, params)
  return priorIn(rows)
}

/** The same before any transaction is open. Who waits for somebody's lock longer than this is told so. */
export async function priorWithin(
  database: Pick<Database, 'queryAll'>,
  wanted: Claim,
  bounds: { readonly timeoutMs: number; readonly lockTimeoutMs: number },
): Promise<Prior | undefined> {
  const { timeoutMs, lockTimeoutMs } = bounds
  const limit = {
    text: `select set_config('lock_timeout', $1, true)`,
    params: [String(Math.ceil(lockTimeoutMs))],
    isSetting: true,
  }
  const answers = await database.queryAll([limit, finding(wanted)], { timeoutMs })
  // The statement decides what its rows are.
  return priorIn((answers.at(-1)?.rows ?? []) as readonly Found[])
}

interface Found {
  readonly state: Prior['state']
  readonly fp: Uint8Array | null
  readonly status: number | null
  readonly reply: string | null
}

function finding({ scope, id }: Claim): Statement & { readonly params: readonly unknown[] } {
  return {
    text: 'select state, fp, status, reply from hf.inbox where scope = $1 and id = $2 for key share',
    params: [scope, id],
  }
}

function priorIn([row]: readonly Found[]): Prior | undefined {
  if (row === undefined) return undefined
  return {
    state: row.state,
    fingerprint: row.fp ?? undefined,
    status: row.status ?? undefined,
    reply: row.reply ?? undefined,
  }
}

/** Keeps the answer beside the claim, in the transaction that has the effect. */
export async function keepReply(tx: Executor, wanted: Claim, answer: Kept): Promise<void> {
  const { text, params } = keptReply(wanted, answer)
  await tx.query(text, params)
}

/** What is kept of an answer. */
interface Kept {
  readonly status: number
  readonly reply: string
}

/**
 * The statement with which `keepReply` keeps it. The row is there, so nothing is inserted: but an insert
 * finds it by its key in any case, and so need not be planned each time, as an update would.
 */
export function keptReply({ scope, id }: Claim, { status, reply }: Kept): Statement {
  return { text: KEEP, params: [scope, id, status, reply] }
}

const KEEP = `
  insert into hf.inbox (scope, id, status, reply) values ($1, $2, $3, $4)
  on conflict (scope, id) do update set status = excluded.status, reply = excluded.reply`
