/**
 * Renews the leases of a worker's attempts with one statement, which also saves their progress and
 * finds cancellations and wakeups. It has its own connection, so that a busy pool does not cost items their leases.
 */
import { unconfirmedMsMax } from './lease-duration.ts'
import type { Database } from '../db/database.ts'
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import type {
  Lease,
  Outcome,
  QueueDefinition,
  WatchedItems,
  WorkAttempt,
  WorkTable,
} from './kind.ts'
import { select } from './periodic-statements.ts'
import { storeRenewalsSql } from './renewals.ts'
import { type GuardedKind, StallGuard } from './stall-guard.ts'
import { renewSql } from './transitions.ts'

/** The interval of the loop while attempts run. */
const TICK_MS = 1_000
/** The interval without attempts. A new attempt wakes the loop. */
const IDLE_MS = 60_000
/** The age at which a lease is renewed. An attempt that ends sooner needs no renewal. */
const RENEW_AFTER_MS = 1_500
/** After a look that has found nothing new, the next one waits this long. That bounds the cost of notifications. */
const LOOK_MS = 50
const TIMEOUT = { timeoutMs: 3_000 }

/** An attempt whose lease this worker holds (attempts-keep-no-literals in `item-slot.ts`). */
class Held {
  readonly attempt: WorkAttempt
  readonly queue: QueueDefinition
  /** The monotonic time at which the claim or the last successful renewal was sent. */
  confirmedMs: number
  /** The number of wakeups that the heartbeat has last read. */
  wakes: number | undefined
  /** Cancels the timer, set after a failed renewal, that interrupts the attempt as `unconfirmed`. */
  cancelExpiry: (() => void) | undefined

  constructor(attempt: WorkAttempt, queue: QueueDefinition, claimedMs: number) {
    this.attempt = attempt
    this.queue = queue
    this.confirmedMs = claimedMs
  }
}

/** The heartbeat's connection to each database. This process's workers of all kinds share it. */
const connections = new WeakMap<Database, { dedicated: Database | undefined; users: number }>()

/** The heartbeat of one worker. */
export class LeaseKeeper {
  readonly #context: Runtime
  readonly #kind: GuardedKind
  readonly #watched: WatchedItems | undefined
  readonly #held = new Set<Held>()
  readonly #loop: BackgroundLoop
  #dedicated: Database | undefined
  #stallGuard: StallGuard | undefined
  #isIdle = true
  /** True if the next step renews every lease, however recent, to find cancellations. */
  #isUrgent = false
  /** A look is a step before its time, which reads every item. `isDue` is true once its pause has passed. */
  readonly #look = { isRequested: false, isDue: false, notBeforeMs: -Infinity }

  constructor(context: Runtime, kind: GuardedKind & { readonly watched?: WatchedItems }) {
    this.#context = context
    this.#watched = kind.watched
    this.#kind = kind
    this.#loop = new BackgroundLoop(context, {
      name: `${kind.table} heartbeat`,
      step: () => this.#step(),
    })
  }

  get attempts(): readonly WorkAttempt[] {
    return [...this.#held].map(({ attempt }) => attempt)
  }

  /** `worker` begins the `owner` of each lease. */
  start(worker: string): void {
    const { database } = this.#context
    this.#stallGuard = new StallGuard(this.#context, this.#kind, worker)
    const shared = connections.getOrInsertComputed(database, () => ({
      dedicated: database.openDedicated?.(),
      users: 0,
    }))
    shared.users += 1
    this.#dedicated = shared.dedicated
    this.#loop.start()
  }

  async stop(): Promise<void> {
    await this.#loop.stop()
    const shared = connections.get(this.#context.database)
    if (this.#dedicated === undefined || shared === undefined || (shared.users -= 1) > 0) return
    connections.delete(this.#context.database)
    await this.#dedicated.close()
  }

  /** Runs an attempt, and renews its lease meanwhile. */
  async run(attempt: WorkAttempt, queue: QueueDefinition, claimedMs: number): Promise<Outcome> {
    const held = new Held(attempt, queue, claimedMs)
    this.#held.add(held)
    if (this.#isIdle) {
      this.#stallGuard?.onBeat()
      this.#loop.wake()
    }
    try {
      return await attempt.run()
    } finally {
      held.cancelExpiry?.()
      this.#held.delete(held)
    }
  }

  /** Looks for cancellations now. */
  check(): void {
    this.#isUrgent = true
    this.#loop.wake()
  }

  /**
   * Looks for the wakeups of a queue's items soon, because a notification has named it. For an empty name, it also
   * looks for cancellations.
   */
  look(name: string): void {
    if (this.#look.isRequested) return
    const isMeant = ({ attempt, queue }: Held): boolean =>
      name === '' || (queue.name === name && 'onWakes' in attempt)
    if (this.#held.values().some(isMeant)) this.#requestLook()
  }

  /** See `Slot.onProgress`. Progress that is not watched waits for the next step. */
  readonly onProgress = (id: string): void => {
    if (!this.#look.isRequested && this.#watched?.has(id) === true) this.#requestLook()
  }

  /** Renews the leases that are due, without waiting for the next step. It never rejects. */
  async renewDue(): Promise<void> {
    await this.#step().catch((error: unknown) => this.#loop.report(error))
  }

  /** See `Slot.confirmLease`. */
  async confirm(attempt: WorkAttempt | undefined): Promise<boolean> {
    await this.renewDue()
    const confirmedMs = this.#held.values().find((each) => each.attempt === attempt)?.confirmedMs
    const ageMs = this.#context.world.clock.monotonicMs() - (confirmedMs ?? -Infinity)
    return ageMs < unconfirmedMsMax(this.#context)
  }

  /** True if functions have kept the heartbeat from running for so long that `extend` has to be called. */
  get isStalled(): boolean {
    return this.#stallGuard?.isNeeded === true
  }

  /** Extends the leases beyond a stall of the event loop (`stall-guard.ts`). */
  extend(): void {
    const databases = [this.#context.database, ...(this.#dedicated ? [this.#dedicated] : [])]
    this.#stallGuard?.extend(databases, this.#held.size)
  }

  #requestLook(): void {
    const { clock, timers } = this.#context.world
    const begin = (): void => {
      this.#look.isDue = true
      this.#loop.wake()
    }
    this.#look.isRequested = true
    const waitMs = this.#look.notBeforeMs - clock.monotonicMs()
    if (waitMs > 0) timers.after(waitMs, begin)
    else begin()
  }

  async #step(): Promise<number> {
    const { database, world } = this.#context
    this.#stallGuard?.onBeat()
    const dueMs = this.#isUrgent ? Infinity : world.clock.monotonicMs() - RENEW_AFTER_MS
    const isDue = (each: Held): boolean => each.attempt.hasNewProgress || each.confirmedMs <= dueMs
    const due = [...this.#held].filter(isDue)
    const isLook = this.#look.isDue
    const watched = [...this.#held].filter(
      (each) => !isDue(each) && (isLook || 'onWakes' in each.attempt),
    )
    this.#isUrgent = false
    if (isLook) {
      this.#look.isRequested = this.#look.isDue = false
      this.#look.notBeforeMs = world.clock.monotonicMs() + LOOK_MS
    }
    const moved =
      due.length + watched.length === 0
        ? []
        : await this.#renew(this.#dedicated ?? database, due, watched)
    await Promise.all(moved.map((each) => this.#renewMoved(each)))
    const takingBack = this.#stallGuard?.takeBack(this.#dedicated ?? database)
    if (takingBack !== undefined) await takingBack
    this.#isIdle = this.#held.size === 0
    return this.#isIdle ? IDLE_MS : TICK_MS
  }

  /**
   * Renews a lease on the shard to which its bucket has moved. With `concurrency.max`, the attempt
   * is also handed over, because the new shard may already be running its whole part of that limit.
   */
  async #renewMoved(held: Held): Promise<void> {
    const { attempt, queue } = held
    if (queue.concurrency.max !== undefined) attempt.interrupt('handover')
    const { database } = placementOf(this.#context).runtimeFor(this.#context, {
      bucket: attempt.lease.bucket,
    })
    await this.#renew(database, [held])
  }

  /**
   * Renews leases, and interrupts the attempts that are canceled or have lost theirs. Returns the
   * attempts whose buckets the database does not own. The items of `watched` are only read.
   */
  async #renew(
    database: Database,
    due: readonly Held[],
    watched: readonly Held[] = [],
  ): Promise<readonly Held[]> {
    const { clock, timers } = this.#context.world
    const sentMs = clock.monotonicMs()
    const progressed = due.map(({ attempt }) => attempt).filter((each) => each.hasNewProgress)
    for (const attempt of progressed) attempt.hasNewProgress = false
    const all = [...due, ...watched]
    const leases = all.map(({ attempt }) => attempt.lease)
    const reports = await renew(database, this.#kind, leases, due.length).catch(
      (error: unknown) => {
        this.#loop.report(error)
        return undefined
      },
    )
    for (const { lease } of progressed) this.#watched?.onChanged(lease.id)
    for (const [index, held] of all.entries()) {
      const { state, wakes = 0 } = reports?.[index] ?? {}
      if (state === 'elsewhere' || !this.#held.has(held)) continue
      held.cancelExpiry?.()
      if (index < due.length && (state === 'held' || state === 'canceled'))
        held.confirmedMs = sentMs
      if (state === 'held') held.attempt.onWakes?.(wakes)
      if (state === 'canceled' || wakes > (held.wakes ?? 0)) this.#look.notBeforeMs = -Infinity
      held.wakes = wakes
      if (state === 'lost' || state === 'canceled') held.attempt.interrupt(state)
      const leftMs = Math.max(
        0,
        held.confirmedMs + unconfirmedMsMax(this.#context) - clock.monotonicMs(),
      )
      // The renewal has failed, so the attempt is interrupted just before another worker can take
      // its item. That is unnecessary on an embedded database, which no other worker can open.
      if (state === undefined && !database.exclusive)
        held.cancelExpiry = timers.after(leftMs, () => held.attempt.interrupt('unconfirmed'))
    }
    return all.filter((_, index) => reports?.[index]?.state === 'elsewhere')
  }
}

/** What the heartbeat finds out about a lease. */
interface LeaseReport {
  /** `elsewhere` means that the database does not own the item's bucket. */
  readonly state: 'held' | 'canceled' | 'lost' | 'elsewhere'
  readonly wakes: number
}

/** True for the item of the row `lease`, as long as the same claim owns it. */
const IS_LEASED = `name = lease.name
  and tenant = lease.tenant
  and id = lease.id
  and owner = lease.owner`

/** Selects a `LeaseReport` for each `Lease` in the JSON list `$1`, and renews the first `$2` of them. */
const heartbeatSql = (kind: WorkTable): string => `
  -- The given leases, numbered so that the result has the same order.
  with lease as materialized (
    select *
    from rows from (
      json_to_recordset($1::text::json) as (
        name text, tenant text, id uuid, owner text, progress text, bucket int, "leaseMs" float8
      )
    ) with ordinality
  ),

  -- Extend each lease and save its progress. A locked item is skipped.
  renewed as (
    update hf.${kind.table} as item
    set ${renewSql('item', '"leaseMs"')},
      progress = coalesce(lease.progress::jsonb, item.progress)
    from
      lease,
      lateral (
        select ctid
        from hf.${kind.table}
        where ${IS_LEASED}
          and lease.ordinality <= $2::int
        for no key update skip locked
      ) as locked
    where item.ctid = locked.ctid
      and ${isHeldSql('item.bucket')}
    returning lease.ordinality
  ),

  -- The leases that were skipped. A renewal of one that has been lost matches no item.
  skipped as (
    select *
    from lease
    where ordinality <= $2::int
      and ordinality not in (select ordinality from renewed)
  ),

  -- Extend those without touching their items.
  stored as (${storeRenewalsSql(kind, 'skipped')})
  select
    case
      when not ${isOwnedSql()} then 'elsewhere'
      else coalesce(found.state, 'lost')
    end as state,
    coalesce(found.wakes, 0) as wakes
  from lease
  left join lateral (
    select case when is_canceled then 'canceled' else 'held' end as state, ${kind.wakesSql ?? '0'} as wakes
    from hf.${kind.table} as item
    where ${IS_LEASED}
    ${OPTIMIZATION_FENCE}
  ) as found on true
  order by ordinality`

/**
 * Renews the first `count` leases, and reports on all. It waits for no row lock, so one item cannot cost the others
 * their leases.
 */
export async function renew(
  database: Database,
  kind: WorkTable,
  leases: readonly Lease[],
  count: number,
): Promise<LeaseReport[]> {
  return select(
    { queryAll: (statements) => database.queryAll(statements, TIMEOUT) },
    heartbeatSql(kind),
    JSON.stringify(leases),
    count,
  )
}
