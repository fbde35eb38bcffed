/**
 * Renews the leases of a worker's attempts with one statement, which also saves their progress and
 * finds cancellations. It has its own connection, so that a busy pool does not cost jobs their leases.
 */
import type { Database } from '../../db/index.ts'
import { BackgroundLoop } from '../../execution/background/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { type Attempt, UNCONFIRMED_MS_MAX } from './attempt.ts'
import { renew } from './lease.ts'

const TICK_MS = 1_000
const IDLE_MS = 60_000
const RENEW_AFTER_MS = 2_500
const TIMEOUT_MS = 3_000

/** The heartbeat of one worker. */
export class LeaseKeeper {
  readonly #context: ServiceContext
  readonly #attempts = new Set<Attempt>()
  readonly #loop: BackgroundLoop
  #dedicated: Database | undefined
  #isIdle = true
  #isUrgent = false

  constructor(context: ServiceContext) {
    this.#context = context
    this.#loop = new BackgroundLoop(context, { name: 'job heartbeat', step: () => this.#step() })
  }

  get attempts(): readonly Attempt[] {
    return [...this.#attempts]
  }

  start(): void {
    this.#dedicated = this.#context.database.openDedicated?.()
    this.#loop.start()
  }

  async stop(): Promise<void> {
    await this.#loop.stop()
    await this.#dedicated?.close()
  }

  /** Runs an attempt, and renews its lease meanwhile. */
  run(attempt: Attempt): ReturnType<Attempt['run']> {
    this.#attempts.add(attempt)
    if (this.#isIdle) this.#loop.wake()
    return attempt.run().finally(() => this.#attempts.delete(attempt))
  }

  /** Looks for cancellations now. */
  check(): void {
    this.#isUrgent = true
    this.#loop.wake()
  }

  async #step(): Promise<number> {
    const { database, world } = this.#context
    const dueMs = this.#isUrgent ? Infinity : world.clock.monotonicMs() - RENEW_AFTER_MS
    const due = this.attempts.filter((each) => each.hasNewProgress || each.confirmedMs <= dueMs)
    this.#isUrgent = false
    const moved = due.length === 0 ? [] : await this.#renew(this.#dedicated ?? database, due)
    await Promise.all(moved.map((each) => this.#renewMoved(each)))
    this.#isIdle = this.#attempts.size === 0
    return this.#isIdle ? IDLE_MS : TICK_MS
  }

  /** An attempt follows its bucket, unless it would exceed the new shard's part of a limit. */
  async #renewMoved(attempt: Attempt): Promise<void> {
    const { job, serviceContext } = attempt.options
    if (job.concurrency.max !== undefined) attempt.interrupt('handover')
    await this.#renew(serviceContext.database, [attempt])
  }

  /** Returns the attempts whose buckets the database does not own. */
  async #renew(database: Database, attempts: readonly Attempt[]): Promise<readonly Attempt[]> {
    const { clock } = this.#context.world
    const sentMs = clock.monotonicMs()
    for (const each of attempts) each.hasNewProgress = false
    const states = await renew(
      database,
      attempts.map(({ lease }) => lease),
      TIMEOUT_MS,
    ).catch((error: unknown) => {
      this.#loop.report(error)
      return undefined
    })
    for (const [index, attempt] of attempts.entries()) {
      const state = states?.[index]
      if (state === 'held' || state === 'canceled') attempt.confirmedMs = sentMs
      if (state === 'lost' || state === 'canceled') attempt.interrupt(state)
      const isExpiring = clock.monotonicMs() - attempt.confirmedMs >= UNCONFIRMED_MS_MAX
      // No other worker can open an embedded database.
      if (state === undefined && isExpiring && !database.exclusive) attempt.interrupt('lost')
    }
    return attempts.filter((_, index) => states?.[index] === 'elsewhere')
  }
}
