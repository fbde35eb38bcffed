/**
 * Tracks whether one shard can be used.
 *
 * Requests for a shard that is down fail at once. If they waited for their deadlines instead, they
 * would occupy the admission slots that the requests for the other shards need.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Shard } from '../../../services/context/shards.ts'
import type { Database } from '../../../core/db/database.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'

const PROBE_TIMEOUT_MS = 3_000
const PROBE_INTERVAL_MS = 250

/** A shard and its availability. */
export class ShardLink implements Shard<ServiceContext> {
  readonly name: string
  readonly context: ServiceContext
  readonly database: Database
  /** False until the shard has been migrated and verified, and again once the service stops. */
  isReady = false
  #isDown = false
  #isProbing = false
  #cancelProbe = (): void => {}
  readonly #runInOwnContext = AsyncLocalStorage.snapshot()

  constructor(name: string, context: ServiceContext) {
    this.name = name
    this.context = context
    this.database = context.database
  }

  get isAvailable(): boolean {
    return this.isReady && !this.#isDown
  }

  /** Checks the shard after a failure that an outage can cause. A slow statement can cause it too. */
  suspect(): void {
    if (this.#isProbing) return
    this.#isProbing = true
    void this.#runInOwnContext(() => this.#probe())
  }

  stop(): void {
    this.isReady = false
    this.#cancelProbe()
  }

  async #probe(): Promise<void> {
    // The pool's connections may all be busy, which is not an outage.
    const dedicated = this.database.openDedicated?.()
    try {
      await (dedicated ?? this.database).query('select 1', [], { timeoutMs: PROBE_TIMEOUT_MS })
      this.#isDown = false
    } catch (error) {
      const isFull =
        isHoldfastError(error) && Reflect.get(Object(error.data), 'sqlState') === '53300'
      this.#isDown =
        !isFull && (dedicated !== undefined || isHoldfastError(error, 'HF_DB_UNREACHABLE'))
    }
    await dedicated?.close().catch(() => {})
    if (!this.isReady) return
    this.#cancelProbe = this.context.world.timers.after(PROBE_INTERVAL_MS, () => {
      if (this.#isDown) void this.#probe()
      else this.#isProbing = false
    })
  }
}
