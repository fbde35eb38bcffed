/**
 * The interface for moving buckets between the shards of a service (ADR 0061).
 */
import type { Database } from '../../../core/db/database.ts'
import type { Service } from '../../../services/model/service.ts'
import type { World } from '../../../core/base/world/world.ts'

/**
 * How rows reach the target. `'logical'` uses PostgreSQL's logical replication and pauses the
 * buckets only for the cut-over. `'held'` pauses them for the whole copy, and works everywhere.
 */
export type CopyMethod = 'logical' | 'held'

/** Asks to move buckets that one shard owns to another shard. They all move, or none does. */
export interface MoveRequest {
  readonly buckets: readonly number[]
  /** The name of the target shard. */
  readonly to: string
  /** @defaultValue `'logical'` if both servers and roles allow it, and otherwise `'held'` */
  readonly method?: CopyMethod | undefined
  /**
   * The longest time for which requests may be paused, 10 to 60,000 ms. A move that needs longer is
   * reverted.
   *
   * @defaultValue 4,000
   */
  readonly maxPauseMs?: number | undefined
  /**
   * How long replication may take to catch up after the copy, in ms, before the move is reverted.
   *
   * @defaultValue 600,000
   */
  readonly maxCatchUpMs?: number | undefined
  /** Who asked for the move. @defaultValue '' */
  readonly actor?: string | undefined
  /** @defaultValue '' */
  readonly reason?: string | undefined
  /** See `Operator.entryId`. */
  readonly entryId?: string | undefined
}

/** What a move would do, and what prevents it. */
export interface MoveCheck {
  readonly buckets: readonly number[]
  readonly from: string
  readonly to: string
  readonly method: CopyMethod
  /** Each says what is wrong and how to fix it. The move can start only if there are none. */
  readonly problems: readonly string[]
  /** For example, why logical replication is unavailable. */
  readonly warnings: readonly string[]
  /** What the tables lack for the method `'logical'`, even if this move uses `'held'`. */
  readonly logicalProblems: readonly string[]
}

/** The steps of a move, in order. `'undo'` replaces the remaining ones when a move is reverted. */
export type MoveStep = 'prepare' | 'copy' | 'catch-up' | 'verify' | 'cut-over' | 'clean-up' | 'undo'

/** `'completed'` and `'reverted'` are final. */
export type MoveStatus = 'running' | 'reverting' | 'completed' | 'reverted'

/** The state of a move. */
export interface Move {
  readonly id: string
  readonly buckets: readonly number[]
  readonly from: string
  readonly to: string
  readonly method: CopyMethod
  readonly status: MoveStatus
  /** The step that was started last. */
  readonly step: MoveStep
  /** False if the move is unfinished and no process runs it, so that it has to be resumed. */
  readonly hasMover: boolean
  readonly tablesCopied: number
  readonly tablesTotal: number
  /** The number of rows that the verification compared. */
  readonly rowsVerified: number | undefined
  /** How long the last change took to reach the target. */
  readonly lagMs: number | undefined
  /** The longest time for which the move has paused requests, in ms. */
  readonly pauseMs: number | undefined
  /** Why the move was reverted, or the error of a step that is being retried. */
  readonly error: string | undefined
  readonly actor: string
  readonly reason: string
  /** ISO 8601. */
  readonly startedAt: string
  readonly finishedAt: string | undefined
}

/** One shard, as the mover reaches it. */
export interface MoverShard {
  readonly name: string
  /** The mover uses up to four connections at a time, and does not close the database. */
  readonly database: Database
  /**
   * The URL with which other shards' servers connect to this one, not through a pooler.
   *
   * @defaultValue none, so that buckets leave this shard only by the method `'held'`
   */
  readonly replicationUrl?: string | undefined
}

/** The dependencies of a mover. */
export interface MoverOptions {
  readonly service: Service
  readonly world: World
  /** All shards. The first one holds the directory. */
  readonly shards: readonly MoverShard[]
  /** Receives the result of each check, including the one that `start` makes. */
  readonly onChecked?: ((check: MoveCheck) => void) | undefined
}

/** Observes and stops a running mover. */
export interface RunMoveOptions {
  /** Called when a step starts, and about once a second during a long one. */
  readonly onProgress?: ((move: Move) => void) | undefined
  /** Makes `run` return early, but never while requests are paused. The move can be resumed. */
  readonly signal?: AbortSignal | undefined
}

/** Starts, runs and reverts the moves of one service. Any number of movers can exist at a time. */
export interface Mover {
  /**
   * Checks a move without changing anything.
   *
   * @throws HF_MOVE_REFUSED if the request is malformed or its buckets have different owners.
   */
  check(request: MoveRequest): Promise<MoveCheck>
  /**
   * Checks and records a move. Nothing is copied until `run` is called.
   *
   * @throws HF_MOVE_REFUSED if `check` finds a problem, such as another move of the same bucket.
   */
  start(request: MoveRequest): Promise<Move>
  /**
   * Runs or resumes a move, and returns when it is completed or reverted. It takes the move over
   * from any other mover. It also returns, with an unfinished move, if `signal` aborts, if another
   * mover takes over, or if a step that cannot be skipped keeps failing (see `error`).
   *
   * For a finished move, it repeats the clean-up of the buckets that the cleaned shard does not own.
   *
   * @throws HF_MOVE_UNKNOWN, HF_DB_* if the directory or the source is unavailable.
   */
  run(id: string, options?: RunMoveOptions): Promise<Move>
  /**
   * Requests that a move be undone, and returns the move to `run`. Before the cut-over that is the
   * same move. After it, this finishes the move and starts a new one in the opposite direction.
   *
   * @throws HF_MOVE_UNKNOWN, HF_MOVE_REFUSED
   */
  revert(id: string, by?: Pick<MoveRequest, 'actor' | 'reason' | 'entryId'>): Promise<Move>
  /** @throws HF_MOVE_UNKNOWN */
  get(id: string): Promise<Move>
  /** Returns up to 100 moves: the unfinished ones first, and then the most recent. */
  list(): Promise<readonly Move[]>
}
