/**
 * Opens connections for the callers of a pool that have found no idle one.
 *
 * A server or a pooler at its limit refuses a further connection with an error of its own choosing, closes it, or
 * leaves it waiting. So no error is interpreted here: a caller takes whichever connection is available first.
 *
 * Invariants:
 *   full-server-makes-callers-wait: A caller that gets no new connection waits for one that the pool has, and fails
 *     early only if the pool has none.
 *   refusal-pauses-opening: While the pool has connections, it opens none for `PAUSE_MS` after a failure.
 *   openings-count-as-connections: The open connections and those being opened never exceed the size of the pool.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Deadline } from '../../base/time/deadline.ts'
import { afterUnref, nodeTimers } from '../../base/world/node.ts'
import type { Connection } from '../connection.ts'
import type { PgConnection } from './connection.ts'

const PAUSE_MS = 1_000

/** What the opener needs from its pool. */
export interface OpenerHost {
  readonly description: string
  readonly size: number
  /** While a caller waits, the pool has no other connections than these. */
  readonly inUse: ReadonlySet<PgConnection>
  open(timeoutMs: number): Promise<PgConnection>
  /** Receives each new connection, and passes it to `takeCaller` or keeps it. */
  onOpened(connection: PgConnection): void
}

interface Caller {
  readonly deadline: Deadline
  readonly result: PromiseWithResolvers<Connection>
  readonly cancelTimer: () => void
  isOpening: boolean
  isOverdue: boolean
  /** The error of its last attempt to open a connection. */
  failure: unknown
}

/** The waiting callers of one pool, in the order of their arrival. The pool's semaphore bounds their number. */
export class Opener {
  readonly #host: OpenerHost
  readonly #callers = new Set<Caller>()
  #openings = 0
  /** The failure that has started the present pause (refusal-pauses-opening). */
  #pauseCause: unknown

  constructor(host: OpenerHost) {
    this.#host = host
  }

  /** @throws HF_DB_UNREACHABLE or HF_CONFIG_INVALID (effect none) */
  obtain(deadline: Deadline): Promise<Connection> {
    const caller: Caller = {
      deadline,
      result: Promise.withResolvers(),
      cancelTimer: nodeTimers.after(deadline.remainingMs(), () => {
        caller.isOverdue = true
        this.advance()
      }),
      isOpening: false,
      isOverdue: false,
      failure: undefined,
    }
    this.#callers.add(caller)
    this.advance()
    return caller.result.promise
  }

  /** Returns the function that gives a connection to the first caller, or `undefined` if none waits. */
  takeCaller(): ((connection: Connection) => void) | undefined {
    if (this.#callers.size === 0) return undefined
    const [first] = this.#callers
    return first && this.#remove(first).resolve
  }

  /** Decides again what each caller does. The pool calls it when it has lost a connection. */
  advance(): void {
    if (this.#callers.size === 0) return
    const { inUse, size } = this.#host
    const hasConnection = inUse.values().some(({ isAlive }) => isAlive)
    for (const caller of this.#callers) {
      if (caller.isOpening) continue
      const mayGetOne = hasConnection || this.#openings > 0
      const hasFailed = caller.failure !== undefined
      if (caller.isOverdue || (hasFailed && !mayGetOne)) {
        const failure = caller.failure ?? this.#pauseCause
        this.#remove(caller).reject(failure ?? this.#error('no connection was opened in time'))
        continue
      }
      const isPaused = this.#pauseCause !== undefined && mayGetOne
      const hasRoom = inUse.size + this.#openings < size
      if (hasRoom && !isPaused && (hasConnection || !hasFailed)) void this.#open(caller)
    }
  }

  close(): void {
    for (const caller of this.#callers)
      this.#remove(caller).reject(this.#error('the pool is closed'))
  }

  /** The attempt continues if its caller gets another connection first. */
  async #open(caller: Caller): Promise<void> {
    caller.isOpening = true
    this.#openings += 1
    const connection = await this.#host.open(caller.deadline.remainingMs()).catch((error) => {
      caller.failure = error
      this.#pause(error)
    })
    caller.isOpening = false
    this.#openings -= 1
    if (connection !== undefined) this.#host.onOpened(connection)
    this.advance()
  }

  #pause(cause: unknown): void {
    if (this.#pauseCause !== undefined) return
    this.#pauseCause = cause
    afterUnref(PAUSE_MS, () => {
      this.#pauseCause = undefined
      this.advance()
    })
  }

  #remove(caller: Caller): Caller['result'] {
    this.#callers.delete(caller)
    caller.cancelTimer()
    return caller.result
  }

  #error(reason: string): HoldfastError {
    const detail = `${this.#host.description}: ${reason}`
    return new HoldfastError('HF_DB_UNREACHABLE', { detail })
  }
}
