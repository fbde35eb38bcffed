/**
 * Renews the leases of a worker's attempts with one statement, which also saves their progress and
 * finds cancellations. It has its own connection, so that a busy pool does not cost items their leases.
 */
import { unconfirmedMsMax } from './lease-duration.ts'
import { type Database, isHeldSql, isOwnedSql } from '../../db/index.ts'
import { BackgroundLoop } from '../background/index.ts'
import type { ServiceContext } from '../context/index.ts'
import type { Lease, QueueDefinition, WorkAttempt } from './kind.ts'
import { select } from './poll.ts'
import { renewSql } from './transitions.ts'

/** The interval of the loop while attempts run. */
const TICK_MS = 1_000
/** The interval without attempts. A new attempt wakes the loop. */
const IDLE_MS = 60_000
/** The age at which a lease is renewed. An attempt that ends sooner needs no renewal. */
const RENEW_AFTER_MS = 1_500
const TIMEOUT = { timeoutMs: 3_000 }

/** An attempt whose lease this worker holds. */
interface Held {
  readonly attempt: WorkAttempt
  readonly queue: QueueDefinition
  /** The monotonic time at which the claim or the last successful renewal was sent. */
  confirmedMs: number
  /** Cancels the timer, set after a failed renewal, that interrupts the attempt as `unconfirmed`. */
  cancelExpiry?: () => void
}

/** The heartbeat's connection to each database. This process's workers of all kinds share it. */
const connections = new WeakMap<Database, { dedicated: Database | undefined; users: number }>()

/** The heartbeat of one worker. */
export class LeaseKeeper {
  readonly #context: ServiceContext
  readonly #table: string
  readonly #held = new Set<Held>()
  readonly #loop: BackgroundLoop
  #dedicated: Database | undefined
  #isIdle = true
  /** True if the next step renews every lease, however recent, to find cancellations. */
  #isUrgent = false

  constructor(context: ServiceContext, table: string) {
    this.#context = context
    this.#table = table
    this.#loop = new BackgroundLoop(context, {
      name: `${table} heartbeat`,
      step: () => this.#step(),
    })
  }

  get attempts(): readonly WorkAttempt[] {
    return [...this.#held].map(({ attempt }) => attempt)
  }

  start(): void {
    const { database } = this.#context
    const shared = connections.get(database) ?? { dedicated: database.openDedicated?.(), users: 0 }
    connections.set(database, shared)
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
  run(
    attempt: WorkAttempt,
    queue: QueueDefinition,
    claimedMs: number,
  ): ReturnType<WorkAttempt['run']> {
    const held: Held = { attempt, queue, confirmedMs: claimedMs }
    this.#held.add(held)
    if (this.#isIdle) this.#loop.wake()
    return attempt.run().finally(() => {
      held.cancelExpiry?.()
      this.#held.delete(held)
    })
  }

  /** Looks for cancellations now. */
  check(): void {
    this.#isUrgent = true
    this.#loop.wake()
  }

  async #step(): Promise<number> {
    const { database, world } = this.#context
    const dueMs = this.#isUrgent ? Infinity : world.clock.monotonicMs() - RENEW_AFTER_MS
    const due = [...this.#held].filter(
      (each) => each.attempt.hasNewProgress || each.confirmedMs <= dueMs,
    )
    this.#isUrgent = false
    const moved = due.length === 0 ? [] : await this.#renew(this.#dedicated ?? database, due)
    await Promise.all(moved.map((each) => this.#renewMoved(each)))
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
    const { database } =
      this.#context.shards?.contextFor({ bucket: attempt.lease.bucket }) ?? this.#context
    await this.#renew(database, [held])
  }

  /**
   * Renews leases, and interrupts the attempts that are canceled or have lost theirs. Returns the
   * attempts whose buckets the database does not own.
   */
  async #renew(database: Database, due: readonly Held[]): Promise<readonly Held[]> {
    const { clock, timers } = this.#context.world
    const sentMs = clock.monotonicMs()
    for (const { attempt } of due) attempt.hasNewProgress = false
    const leases = due.map(({ attempt }) => attempt.lease)
    const states = await renew(database, this.#table, leases).catch((error: unknown) => {
      this.#loop.report(error)
      return undefined
    })
    for (const [index, held] of due.entries()) {
      const state = states?.[index]
      if (state === 'elsewhere' || !this.#held.has(held)) continue
      held.cancelExpiry?.()
      if (state === 'held' || state === 'canceled') held.confirmedMs = sentMs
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
    return due.filter((_, index) => states?.[index] === 'elsewhere')
  }
}

/** `elsewhere` means that the database does not own the item's bucket. */
type LeaseState = 'held' | 'canceled' | 'lost' | 'elsewhere'

/** True for the item of the row `lease`, as long as the same claim owns it. */
const IS_LEASED = `name = lease.name
  and tenant = lease.tenant
  and id = lease.id
  and owner = lease.owner`

/** Selects a `LeaseState` for each `Lease` in `$1`, which is a JSON list. */
const heartbeatSql = (table: string): string => `
  -- The given leases, numbered so that the result has the same order.
  with lease as materialized (
    select *
    from rows from (
      json_to_recordset($1::text::json) as (
        name text, tenant text, id uuid, owner text, progress text, bucket int, "leaseMs" float8
      )
    ) with ordinality
  ),

  -- Extend each lease and save its progress. A locked item is skipped, but is still reported as
  -- held: the lock usually belongs to its own attempt, and no poll can take a locked item.
  renewed as (
    update hf.${table} as item
    set ${renewSql('item', '"leaseMs"')},
      progress = coalesce(lease.progress::jsonb, item.progress)
    from
      lease,
      lateral (
        select ctid
        from hf.${table}
        where ${IS_LEASED}
        for no key update skip locked
      ) as locked
    where item.ctid = locked.ctid
      and ${isHeldSql('item.bucket')}
  )
  select
    case
      when not ${isOwnedSql()} then 'elsewhere'
      else coalesce(
        (
          select case when is_canceled then 'canceled' else 'held' end
          from hf.${table}
          where ${IS_LEASED}
        ),
        'lost'
      )
    end as state
  from lease
  order by ordinality`

/** Returns the state of each lease. It waits for no row lock, so one item cannot cost the others their leases. */
export async function renew(
  database: Database,
  table: string,
  leases: readonly Lease[],
): Promise<LeaseState[]> {
  const rows = await select<{ state: LeaseState }>(
    { queryAll: (statements) => database.queryAll(statements, TIMEOUT) },
    heartbeatSql(table),
    JSON.stringify(leases),
  )
  return rows.map(({ state }) => state)
}
