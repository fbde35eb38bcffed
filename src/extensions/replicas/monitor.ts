/**
 * Writes heartbeats and probes the replicas while the service is serving queries.
 *
 * Invariants:
 *   unused-monitor-runs-no-statement: It runs no statement once no query has needed a replica for `ACTIVE_MS`.
 *   servers-are-probed-independently: A server that does not respond delays neither the heartbeat nor the probes of the
 *     others.
 */
import type { Primary } from './primary.ts'
import type { Replica } from './replica.ts'
import type { ReplicaWorld } from './server-probe.ts'

const ACTIVE_MS = 60_000

/** The servers to watch. */
export interface MonitorOptions {
  readonly primary: Primary
  readonly replicas: readonly Replica[]
  readonly world: ReplicaWorld
  readonly intervalMs: number
  /** Called when heartbeats begin to fail. */
  readonly onError: (error: unknown) => void
}

/** Keeps the states of the primary and the replicas current. */
export class ReplicaMonitor {
  readonly #options: MonitorOptions
  /** The servers with a request of this monitor in progress. */
  readonly #pending = new Map<object, Promise<void>>()
  #activeUntilMs = -Infinity
  #nextRefreshMs = -Infinity
  #cancelTick: (() => void) | undefined
  #isFailing = false
  #isStopped = false

  constructor(options: MonitorOptions) {
    this.#options = options
  }

  /** Records that a query needs a replica. */
  wake(): void {
    this.#activeUntilMs = this.#options.world.clock.monotonicMs() + ACTIVE_MS
    if (this.#cancelTick === undefined) this.#tick()
  }

  /**
   * Probes the replicas and writes a beat for the next call to look for, unless that happens
   * regularly. It never rejects.
   */
  async refreshIfIdle(): Promise<void> {
    const nowMs = this.#options.world.clock.monotonicMs()
    if (this.#cancelTick !== undefined || this.#isStopped || nowMs < this.#nextRefreshMs) return
    this.#nextRefreshMs = nowMs + this.#options.intervalMs
    await Promise.all([this.#probeAll(), this.#beat()])
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTick?.()
  }

  #tick(): void {
    const { world, intervalMs } = this.#options
    this.#cancelTick = undefined
    if (this.#isStopped || world.clock.monotonicMs() > this.#activeUntilMs) return
    this.#cancelTick = world.timers.after(intervalMs, () => this.#tick())
    void this.#beat()
    void this.#probeAll()
  }

  async #beat(): Promise<void> {
    const { primary, onError } = this.#options
    return this.#once(primary, async () => {
      try {
        await primary.beat()
        this.#isFailing = false
      } catch (error) {
        if (!this.#isFailing && !this.#isStopped) onError(error)
        this.#isFailing = true
      }
    })
  }

  async #probeAll(): Promise<void> {
    await Promise.all(this.#options.replicas.map((replica) => this.#once(replica, replica.probe)))
  }

  #once(server: object, request: () => Promise<void>): Promise<void> {
    const pending =
      this.#pending.get(server) ?? request().finally(() => this.#pending.delete(server))
    this.#pending.set(server, pending)
    return pending
  }
}
