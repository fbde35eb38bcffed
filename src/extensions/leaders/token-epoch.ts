/**
 * Detects that the database was restored, and moves the tokens of leaders past all earlier ones.
 *
 * A restore takes `hf.lease` back in time, but other systems remember the tokens that were issued
 * after the backup. They would reject the new leader, or confuse it with an old one.
 *
 * A restore is recognized by a change of `hf.database_identity()`, which reveals a dump, or by a
 * token below one that this process has read before, which reveals lost commits.
 *
 * A physical restore leaves no reliable trace. A disk snapshot keeps its timeline, and two recoveries
 * from one backup can choose the same new one. All of them start a server, however, so the base of
 * new tokens is also raised whenever the server's start time has changed.
 *
 * Invariants:
 *   new-epoch-revokes-leases: A new epoch revokes the leases of all leaders.
 *   new-epoch-has-higher-tokens: Its tokens have the current time in seconds in their high bits. They exceed those of
 *     every earlier epoch, even one that the backup does not know, if the database's clock is right.
 *   restart-revokes-no-lease: A restart or a failover raises the base in the same way, but revokes no lease.
 */
import type { Database } from '../../core/db/database.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'

/** What the database knows about one leader's lease. */
export interface LeaseState {
  readonly tokenBase: bigint
  /** The last token, or 0. */
  readonly token: bigint
  /** The holder, unless the lease has expired. */
  readonly holder: string | undefined
}

interface StateRow {
  readonly tokenBase: string
  readonly token: string
  readonly holder: string | null
  readonly isRestored: boolean
  readonly isRestarted: boolean
}

/** Reads the state of one leader's lease, and begins a new epoch when necessary. */
export class TokenEpoch {
  readonly #database: Database
  readonly #timeoutMs: number
  readonly #onRestore: () => void
  #highestToken = 0n

  constructor(database: Database, timeoutMs: number, onRestore: () => void) {
    this.#database = database
    this.#timeoutMs = timeoutMs
    this.#onRestore = onRestore
  }

  /** Call it before each attempt to acquire or renew the lease. */
  async check(name: string): Promise<LeaseState> {
    let row = await this.#read(name)
    const newest = BigInt(row.token) > BigInt(row.tokenBase) ? row.token : row.tokenBase
    if (row.isRestored || BigInt(newest) < this.#highestToken) {
      const params = [row.tokenBase, String(this.#highestToken)]
      await this.#database.query(BEGIN_EPOCH, params, { timeoutMs: this.#timeoutMs })
      this.#onRestore()
      row = await this.#read(name)
    } else if (row.isRestarted && !this.#database.exclusive) {
      const params = [row.tokenBase, String(this.#highestToken)]
      await this.#database.query(RAISE_BASE, params, { timeoutMs: this.#timeoutMs })
      row = await this.#read(name)
    }
    const token = BigInt(row.token)
    this.observe(token)
    return { tokenBase: BigInt(row.tokenBase), token, holder: row.holder ?? undefined }
  }

  /** Records a token that the database has stored. */
  observe(token: bigint): void {
    if (token > this.#highestToken) this.#highestToken = token
  }

  async #read(name: string): Promise<StateRow> {
    const options = { timeoutMs: this.#timeoutMs }
    const read = async (): Promise<StateRow | undefined> =>
      (await this.#database.query<StateRow>(READ_STATE, [name], options)).rows[0]
    const row = (await read()) ?? (await this.#database.query(INSERT_EPOCH, [], options).then(read))
    if (row === undefined)
      throw new HoldfastError('HF_DB_RESTORE_INCOMPLETE', { detail: 'hf.token_epoch is empty' })
    return row
  }
}

const READ_STATE = `
  select token_base::text as "tokenBase", identity <> hf.database_identity() as "isRestored",
    server_started_at <> pg_postmaster_start_time() as "isRestarted",
    coalesce(token, 0)::text as token,
    case when expires_at >= clock_timestamp() then holder end as holder
  from hf.token_epoch left join hf.lease on name = $1`

const INSERT_EPOCH = `
  -- An emptied schema has lost the row. The start time makes the next check raise the base (restart-revokes-no-lease).
  insert into hf.token_epoch (identity, token_base, server_started_at)
  select identity, 0, '-infinity'
  from hf.restore
  where identity = hf.database_identity()
  on conflict do nothing`

// Of several processes that detect the same restore, only the first finds the old base.
const RAISE_BASE = `
  update hf.token_epoch set identity = hf.database_identity(),
    server_started_at = pg_postmaster_start_time(),
    token_base = greatest(
      extract(epoch from clock_timestamp() - timestamptz '2025-01-01 00:00+00')::bigint,
      (token_base >> 32) + 1,
      ($2::bigint >> 32) + 1) << 32
  where token_base = $1::bigint
  returning token_base`

const BEGIN_EPOCH = `
  with epoch as (${RAISE_BASE})
  update hf.lease set token = greatest(token + 1, token_base), expires_at = 'epoch'
  from epoch where name like 'leader:%'`
