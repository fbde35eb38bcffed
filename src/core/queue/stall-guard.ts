/**
 * Keeps a worker's leases while its functions block the event loop one after the other.
 *
 * `start-pacer.ts` spaces the starts of functions, but it cannot space what follows their timers or their I/O. Node.js
 * runs all of that before it reads the response to a renewal. In between, the worker can send a statement
 * (`pacing.ts`), although it cannot wait for the result. That statement therefore extends all its leases
 * for long enough that each remaining function can block too.
 *
 * Invariants:
 *   only-a-stall-extends-leases: Leases are extended only if the heartbeat has not run for a third of a lease.
 *   extension-ends-with-the-stall: The next heartbeat takes the extension back, so a later crash is noticed as soon as
 *     any other. That is possible because the extension is stored as a renewal (`renewals.ts`).
 */
import type { Database } from '../db/database.ts'
import { USE_TIMER_INDEX } from '../db/planner-hints.ts'
import { inMs } from '../db/sql-times.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { DeclaredQueue, WorkTable } from './kind.ts'
import { leaseMsOf } from './lease-duration.ts'
import { select } from './periodic-statements.ts'
import { storeRenewalsSql } from './renewals.ts'

/** Bounds an extension, as a number of leases, and with it the wait after a crash during a stall. */
const LEASES_MAX = 20

/**
 * `$1` is the ID of the worker, `$2` the length in milliseconds, and `$3` holds the names of its queues. It includes
 * the items of a claim whose response has not been read.
 */
const extendSql = (kind: WorkTable): string =>
  storeRenewalsSql(
    kind,
    `(
      select id, owner, $2::float8 as "leaseMs"
      from hf.${kind.table}
      where name = any($3::text[])
        and status = 'running'
        and ${USE_TIMER_INDEX}
        and starts_with(owner, $1)
      order by id
    ) as lease`,
  )

/** `$1` is the ID of the worker, and `$2` the length of a lease in milliseconds. */
const takeBackSql = ({ table }: WorkTable): string => `
  update hf.${table}_renewal
  set expires_at = least(expires_at, ${inMs('$2::float8')})
  where starts_with(owner, $1)`

/** A kind of work with its queues. */
export type GuardedKind = WorkTable & { readonly queues: readonly DeclaredQueue[] }

/** The guard of one worker. */
export class StallGuard {
  readonly #context: Runtime
  readonly #kind: GuardedKind
  readonly #worker: string
  /** The monotonic time of the last heartbeat. */
  #beatMs: number
  #extension: Promise<unknown> | undefined

  /** `worker` begins the `owner` of each of the worker's claims. */
  constructor(context: Runtime, kind: GuardedKind, worker: string) {
    this.#context = context
    this.#kind = kind
    this.#worker = worker
    this.#beatMs = context.world.clock.monotonicMs()
  }

  /** True if the leases should be extended now. */
  get isNeeded(): boolean {
    const { clock, timers } = this.#context.world
    if (timers.nextIteration === undefined || this.#kind.hasRenewals !== true) return false
    const stalledMs = clock.monotonicMs() - this.#beatMs
    return this.#extension === undefined && stalledMs >= leaseMsOf(this.#context) / 3
  }

  /** Call it when a heartbeat begins. */
  onBeat(): void {
    this.#beatMs = this.#context.world.clock.monotonicMs()
  }

  /**
   * Extends the leases for `functions` that may still block. It tries all `databases`, because only one that has an
   * idle connection can send before the event loop turns.
   */
  extend(databases: readonly Database[], functions: number): void {
    const ms = Math.min(functions + 1, LEASES_MAX) * leaseMsOf(this.#context)
    const params = [this.#worker, ms, this.#kind.queues.map(({ name }) => name)]
    // The responses are read too late to be of use.
    this.#extension = Promise.allSettled(
      databases.map((each) => select(each, extendSql(this.#kind), ...params)),
    )
  }

  /** Call it after a heartbeat (extension-ends-with-the-stall). It returns nothing if there is no extension. */
  takeBack(database: Database): Promise<unknown> | undefined {
    return this.#extension?.then(() => {
      this.#extension = undefined
      return select(database, takeBackSql(this.#kind), this.#worker, leaseMsOf(this.#context))
    })
  }
}
