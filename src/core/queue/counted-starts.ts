/**
 * A worker's part in rates and quotas: it asks for the permits of steps, and says what has become of each start that
 * was counted. `quotas.ts` and `rates.ts` have the statements and the invariants.
 */
import type { Quota, Rate } from '../model/work-queue.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { ClaimedItem, PermitRequest, Permits, QuotaUsedUp, WorkTable } from './kind.ts'
import { leaseMsOf } from './lease-duration.ts'
import type { Line } from './line.ts'
import { listStartScopes, returnPermits, takePermits } from './quotas.ts'
import { confirmStarts } from './rates.ts'

/** A start that was counted, although no function has been called for it. */
export interface UnusedStart {
  readonly line: Line
  readonly item: ClaimedItem
  readonly rate: Rate
}

/** What the counter needs from its worker. */
export interface StartsOwner {
  readonly id: () => string
  readonly spawn: (task: Promise<unknown>) => void
  /** Called when starts have been returned, so that more items may start. */
  readonly onReturned: () => void
}

/** The counted starts of one worker. */
export class CountedStarts {
  readonly #context: Runtime
  readonly #kind: WorkTable
  readonly #owner: StartsOwner
  #requests = 0

  constructor(context: Runtime, kind: WorkTable, owner: StartsOwner) {
    this.#context = context
    this.#kind = kind
    this.#owner = owner
  }

  /** See `Slot.takePermits`. `line` is the one in which the item would wait for the quota. */
  async takePermits(
    line: Line,
    item: ClaimedItem,
    quota: Quota,
    { wanted, canWaitInLine }: PermitRequest,
  ): Promise<Permits | QuotaUsedUp> {
    const { database, world } = this.#context
    const owner = `${this.#owner.id()}/permits-${(this.#requests += 1)}`
    const leaseMs = leaseMsOf(this.#context)
    const untilMs = world.clock.monotonicMs() + leaseMs
    const { granted, waitMs, hasLine } = await takePermits(database, this.#kind.table, item, {
      owner,
      leaseMs,
      line: line.name,
      limits: line.applyQuota(quota),
      perMs: quota.perMs,
      wanted,
      unservedMs: canWaitInLine ? undefined : line.unservedMsOf(item.account),
    })
    // An item that takes turns with its own line must come before it. Otherwise it competes with other names.
    if (granted === 0) return { waitMs: waitMs + (hasLine ? 0 : line.drawJitterMs()) }
    line.recordPermit(item.account)
    const settle = (used: number): void => {
      const unused = Array.from({ length: granted - used }, () => ({ line, item, rate: quota }))
      this.#owner.spawn(this.settle(owner, unused))
    }
    return { quota, count: granted, untilMs, settle }
  }

  /** Begins the windows of the starts that an owner has counted, and takes back those that were not used. */
  async settle(owner: string, unused: readonly UnusedStart[]): Promise<void> {
    const { database } = this.#context
    await confirmStarts(database, this.#kind.table, owner)
    if (unused.length === 0) return
    const scopes = unused.flatMap(({ item, rate }) => listStartScopes(item, rate))
    await returnPermits(database, this.#kind.table, owner, scopes)
    for (const { line } of unused) line.resume()
    this.#owner.onReturned()
  }
}
