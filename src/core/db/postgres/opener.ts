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
 *   unneeded-openings-end: An attempt is given up when no caller has waited for `UNNEEDED_MS`.
 *   openings-count-as-connections: The open connections and those being opened never exceed the size of the pool.
 */
import { setMaxListeners } from 'node:events'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Deadline } from '../../base/time/deadline.ts'
import { afterUnref, nodeTimers } from '../../base/world/node.ts'
import type { Connection } from '../connection.ts'
import type { PgConnection } from './connection.ts'

const PAUSE_MS = 1_000

/** Within this time, an attempt that its caller no longer needs usually still adds a connection to the pool. */
const UNNEEDED_MS = 2_000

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
  /** False from the start of an attempt until the pool has a connection, whose loss would make room on the server. */
  mayOpen: boolean
}

/** The waiting callers of one pool, in the order of their arrival. The pool's semaphore bounds their number. */
export class Opener {
  readonly #host: OpenerHost
  #callers = new Set<Caller>()
  #openings = 0
  #attempts = createAttempts()
  #cancelGiveUp: (() => void) | undefined
  #isClosed = false
  /** The failure that has started the present pause (refusal-pauses-opening). */
  #pauseCause: unknown

  constructor(host: OpenerHost) {
    this.#host = host
  }

  /** Aborts when the attempts in progress are no longer needed (unneeded-openings-end), and for good at `close`. */
  get signal(): AbortSignal {
    return this.#attempts.signal
  }

  /** An urgent caller goes ahead of those that wait. @throws HF_DB_UNREACHABLE or HF_CONFIG_INVALID (effect none) */
  obtain(deadline: Deadline, isUrgent: boolean): Promise<Connection> {
    if (this.#isClosed) return Promise.reject(this.#error('the pool is closed'))
    this.#cancelGiveUp?.()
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
      mayOpen: true,
    }
    if (isUrgent) this.#callers = new Set([caller, ...this.#callers])
    else this.#callers.add(caller)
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
      caller.mayOpen ||= hasConnection
      if (caller.isOpening) continue
      if (caller.isOverdue || (!caller.mayOpen && this.#openings === 0)) {
        const failure = caller.failure ?? this.#pauseCause
        this.#remove(caller).reject(failure ?? this.#error('no connection was opened in time'))
        continue
      }
      const isFirstTry = !hasConnection && this.#openings === 0 && caller.failure === undefined
      const isPaused = this.#pauseCause !== undefined && !isFirstTry
      const hasRoom = inUse.size + this.#openings < size
      if (hasRoom && !isPaused && caller.mayOpen) void this.#open(caller)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#attempts.abort()
    for (const caller of this.#callers)
      this.#remove(caller).reject(this.#error('the pool is closed'))
  }

  /** The attempt continues if its caller gets another connection first. */
  async #open(caller: Caller): Promise<void> {
    caller.isOpening = true
    caller.mayOpen = false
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
    if (this.#callers.size === 0 && this.#openings > 0 && !this.#isClosed)
      this.#cancelGiveUp = afterUnref(UNNEEDED_MS, () => this.#giveUp())
    return caller.result
  }

  #giveUp(): void {
    if (this.#openings === 0 || this.#isClosed) return
    this.#attempts.abort()
    this.#attempts = createAttempts()
  }

  #error(reason: string): HoldfastError {
    const detail = `${this.#host.description}: ${reason}`
    return new HoldfastError('HF_DB_UNREACHABLE', { detail })
  }
}

/** Each connection that is being opened listens to the signal. */
function createAttempts(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
