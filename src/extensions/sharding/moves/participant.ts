/**
 * One shard's part in a move, and the fence in front of every change to it.
 *
 *     source  new > prepared <> sealed > handed-over > cleaning > completed
 *     target  new > prepared <> confirmed > completed
 *
 * A move that does not complete ends with `reverting` and `reverted` on both.
 *
 * Invariants:
 *   move-transactions-lock-their-part: Every transaction of a move that changes a shard first locks the move's part
 *     there.
 *   shards-reject-older-movers: A shard rejects a mover after it has seen one with a higher token.
 *   move-changes-require-a-phase: Every change requires a phase, and the final phases allow none. So even a mover with
 *     the highest token cannot repeat an old step after the buckets have moved on.
 *
 * The lock is advisory because a transaction that has locked a row cannot create a replication slot.
 */
import type { Database, Transaction, TransactionOptions } from '../../../core/db/database.ts'
import { excludeMigrations } from '../../../core/schema/migrate.ts'
import { COLUMNS_HASH_SQL, SCHEMA_VERSION_SQL, SERVER_START_SQL } from './catalog.ts'
import { MoveAborted, MoverStopped, onShard } from './errors.ts'
import type { MoverShard } from './move.ts'
import { SHORT } from './statement-options.ts'

/** How far a shard has come in a move. */
export type Phase =
  | 'new'
  | 'prepared'
  | 'sealed'
  | 'confirmed'
  | 'handed-over'
  | 'cleaning'
  | 'completed'
  | 'reverting'
  | 'reverted'

/** A shard's record of a move. */
export interface Part {
  readonly phase: Phase
  readonly token: number
  /** The target's epochs, in the order of the buckets. */
  readonly epochs: readonly number[] | null
  readonly syncSlots: string | null
  readonly isOverdue: boolean
  readonly wasMigrated: boolean
  readonly wasRestarted: boolean
}

/** What both shards record about a move. The buckets are in ascending order. */
export interface MoveIdentity {
  readonly id: string
  readonly buckets: readonly number[]
  readonly to: string
}

const LOCK = `select count(pg_advisory_xact_lock('hf.move_part'::regclass::oid::int, hashtext($1)))`

const COLUMNS = `phase, token, to_json(epochs) as epochs, sync_slots as "syncSlots",
  coalesce(pause_ends_at < clock_timestamp(), false) as "isOverdue",
  coalesce(schema_version <> ${SCHEMA_VERSION_SQL} or columns_hash <> ${COLUMNS_HASH_SQL}, false) as "wasMigrated",
  coalesce(server_start <> ${SERVER_START_SQL}, false) as "wasRestarted"`

const RAISE_TOKEN = `
  insert into hf.move_part (move_id, token, buckets, target) values ($1, $2, $3, $4)
  on conflict (move_id) do update set token = excluded.token returning ${COLUMNS}`

/** The source or the target of a move. */
export class Participant {
  readonly name: string
  readonly database: Database
  readonly move: MoveIdentity
  readonly #token: number | undefined

  /**
   * Without a token, only `move-transactions-lock-their-part` and `move-changes-require-a-phase` apply. That suffices
   * to end a cut-over.
   */
  constructor({ name, database }: MoverShard, move: MoveIdentity, token: number | undefined) {
    this.name = name
    this.database = database
    this.move = move
    this.#token = token
  }

  /** Runs `work` in a fenced transaction. @throws MoverStopped, HF_DB_* */
  async change<T>(
    work: (tx: Transaction, part: Part) => Promise<T> | T,
    options: TransactionOptions = SHORT,
  ): Promise<T> {
    const fenced = async (tx: Transaction): Promise<T> => work(tx, await this.#enter(tx))
    return onShard(this.name, this.database.transaction(options, fenced))
  }

  /** Like `change`, but aborts the move unless the part is in `phase` and its schema is unchanged. */
  async changeIn<T>(
    phase: Phase,
    work: (tx: Transaction, part: Part) => Promise<T> | T,
    options: TransactionOptions = SHORT,
  ): Promise<T> {
    return this.change((tx, part) => work(tx, this.#require(phase, part)), options)
  }

  /**
   * Like `changeIn('prepared')`, while no migration is running. One that has not committed yet would
   * go unnoticed, and would miss the rows that arrive meanwhile.
   */
  async changeBetweenMigrations<T>(
    work: (tx: Transaction, part: Part) => Promise<T> | T,
    options: TransactionOptions = SHORT,
  ): Promise<T> {
    const fenced = async (tx: Transaction): Promise<T> => {
      await excludeMigrations(tx)
      return work(tx, this.#require('prepared', await this.#enter(tx)))
    }
    return onShard(this.name, this.database.transaction(options, fenced))
  }

  /** Fences off older movers, and returns the phase. */
  async phase(): Promise<Phase> {
    return this.change((_, { phase }) => phase)
  }

  /** Enters a phase when `tx` commits. */
  enter(tx: Transaction, phase: Phase): void {
    tx.beforeCommit({
      text: `update hf.move_part set phase = $2,
        pause_ends_at = case when $2 in ('sealed', 'handed-over') then pause_ends_at end where move_id = $1`,
      params: [this.move.id, phase],
    })
  }

  #require(phase: Phase, part: Part): Part {
    if (part.phase !== phase) {
      throw new MoveAborted(
        `the move is '${part.phase}' instead of '${phase}' on shard '${this.name}'. The pause took too long, or the shard failed over`,
      )
    }
    if (part.wasMigrated)
      throw new MoveAborted(`shard '${this.name}' was migrated during the move. Start it again`)
    return part
  }

  async #enter(tx: Transaction): Promise<Part> {
    const { id, buckets, to } = this.move
    const [, found] = await tx.queryAll([
      { text: LOCK, params: [id] },
      { text: `select ${COLUMNS} from hf.move_part where move_id = $1`, params: [id] },
    ])
    // The select list determines the row type.
    const part = found?.rows[0] as Part | undefined
    const token = this.#token ?? part?.token ?? 0
    if (part?.token === token) return part
    const isNewest = part === undefined || part.token < token
    const raised = isNewest
      ? await tx.query<Part>(RAISE_TOKEN, [id, token, buckets, to])
      : undefined
    if (raised?.rows[0] === undefined) throw new MoverStopped('another mover has taken over')
    return raised.rows[0]
  }
}
