/**
 * What a worker gives the attempt of one item.
 *
 * Invariant:
 *   attempts-keep-no-literals: What an attempt keeps until its completion is an instance of a class or a copy, and not
 *     an object literal. V8 notices that the objects of such a literal survive a collection, and then allocates them in
 *     the old generation. There they keep their whole attempts until a full collection, which costs a quarter of the
 *     time that Node.js spends on a job.
 */
import type { Quota } from '../model/work-queue.ts'
import type { UnusedStart } from './counted-starts.ts'
import type {
  ClaimedItem,
  FunctionHost,
  PermitRequest,
  Permits,
  QuotaUsedUp,
  Slot,
  WorkAttempt,
} from './kind.ts'
import type { LeaseKeeper } from './heartbeat.ts'
import type { Line } from './line.ts'
import type { Pacing } from './pacing.ts'

/** What the slots of one worker share. */
export interface SlotHost<Item> {
  readonly pacing: Pacing
  readonly leases: LeaseKeeper
  shouldYield(line: Line, item: Item): boolean
  complete(line: Line, item: Item, json: string): Promise<boolean>
  onOverdue(line: Line, item: Item): void
  takePermits(item: Item, quota: Quota, request: PermitRequest): Promise<Permits | QuotaUsedUp>
}

/** What the slots of one claim share. */
export interface ClaimStarts {
  /** See `Slot.claimedMs`. */
  readonly claimedMs: number
  /** The monotonic time until which its permits are valid. */
  readonly untilMs: number
  /** The starts that it has counted against a rate or a quota, and that no function has used yet. */
  readonly unused: Set<UnusedStart>
}

/** The slot of one item. Set `attempt` before that runs. */
export class ItemSlot<Item extends ClaimedItem> implements Slot, FunctionHost {
  attempt: WorkAttempt | undefined
  /** Set if the claim has counted the start. */
  readonly counted: UnusedStart | undefined
  readonly permits: Permits | undefined
  readonly #host: SlotHost<Item>
  readonly #claim: ClaimStarts
  readonly #line: Line
  readonly #item: Item

  /** `quota` is the one that the claim has counted against, if any. */
  constructor(
    host: SlotHost<Item>,
    claim: ClaimStarts,
    line: Line,
    item: Item,
    quota: Quota | undefined,
  ) {
    const rate = quota ?? line.queue.rate
    this.#host = host
    this.#claim = claim
    this.#line = line
    this.#item = item
    this.counted = rate && { line, item, rate }
    if (this.counted !== undefined) claim.unused.add(this.counted)
    this.permits = quota && {
      quota,
      count: 1,
      untilMs: claim.untilMs,
      settle: (used) => used > 0 && this.#useStart(),
    }
  }

  get claimedMs(): number {
    return this.#claim.claimedMs
  }

  get functions(): FunctionHost {
    return this
  }

  get onProgress(): Slot['onProgress'] {
    return this.#host.leases.onProgress
  }

  shouldYield(): boolean {
    return this.#host.shouldYield(this.#line, this.#item)
  }

  complete(json: string): Promise<boolean> {
    return this.#host.complete(this.#line, this.#item, json)
  }

  confirmLease(): Promise<boolean> {
    return this.#host.leases.confirm(this.attempt)
  }

  takePermits(quota: Quota, request: PermitRequest): Promise<Permits | QuotaUsedUp> {
    return this.#host.takePermits(this.#item, quota, request)
  }

  admit(): Promise<void> | undefined {
    return this.#host.pacing.admit(this.#line.queue)
  }

  onCalled(): void {
    if (this.permits === undefined) this.#useStart()
    this.#host.pacing.onCalled()
  }

  onReturned(): void {
    this.#host.pacing.onReturned()
  }

  onOverdue(): void {
    this.#host.onOverdue(this.#line, this.#item)
  }

  #useStart(): void {
    if (this.counted !== undefined) this.#claim.unused.delete(this.counted)
  }
}
