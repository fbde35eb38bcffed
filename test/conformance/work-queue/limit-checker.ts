/**
 * Checks the jobs that claims have started against the limits of their queue.
 */
import assert from 'node:assert/strict'
import type { QueueLimits } from '../../../src/core/model/work-queue.ts'
import type { ClaimedItem } from '../../../src/core/queue/kind.ts'
import { scopeOf } from '../../../src/core/queue/limits.ts'

/** The starts of all queues, which have the same limits. */
export class LimitChecker {
  readonly #limits: QueueLimits
  readonly #starts: { readonly item: ClaimedItem; readonly atMs: number }[] = []

  constructor(limits: QueueLimits) {
    this.#limits = limits
  }

  /** Call it when a claim has returned. `running` has the items of all workers, including those that have `started`. */
  onStarted(started: readonly ClaimedItem[], running: readonly ClaimedItem[], nowMs: number): void {
    const { concurrency, rate } = this.#limits
    this.#starts.push(...started.map((item) => ({ item, atMs: nowMs })))
    const recent = this.#starts
      .filter(({ atMs }) => atMs > nowMs - (rate?.perMs ?? 0))
      .map(({ item }) => item)
    for (const item of started) {
      const scope = scopeOf(item.name, item)
      const hasName = ({ name }: ClaimedItem): boolean => name === item.name
      const hasKey = (other: ClaimedItem): boolean => scopeOf(other.name, other) === scope
      const check = (limit: string, counted: readonly ClaimedItem[], max = Infinity): void =>
        assert.ok(counted.length <= max, `${limit} is ${max}, but ${scope} has ${counted.length}`)
      const leases = running.filter(({ id }) => id === item.id)
      check('the limit of leases for a job', leases, 1)
      check('concurrency.max', running.filter(hasName), concurrency.max)
      check('concurrency.maxPerKey', running.filter(hasKey), concurrency.maxPerKey)
      check('rate.max', recent.filter(hasName), rate?.max)
      check('rate.maxPerKey', recent.filter(hasKey), rate?.maxPerKey)
    }
  }
}
