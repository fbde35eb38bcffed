/**
 * What one worker knows about one line: which of its items it runs, when to ask for more, and what to ask. It does no
 * I/O.
 */
import { randomInteger } from '../base/world/random.ts'
import { type ActiveOverride, NO_OVERRIDES } from '../runtime/active-overrides.ts'
import { currentContext, type OperationContext } from '../telemetry/context.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import type { LineReport } from './claim.ts'
import { isolationMs } from './crashes.ts'
import type { ClaimedItem, Outcome, QueueDefinition, SlotHolder } from './kind.ts'
import { hasAccountRoom, isShared, type Limits, limitsOf, scopeOf, waitsForEnds } from './limits.ts'
import { COMMIT_MARGIN_MS, type Poll } from './poll.ts'
import type { Quota } from '../model/work-queue.ts'

/** How soon a line that could start nothing is tried again. The worker is not told when an item ends elsewhere. */
export const RECHECK_MS = 1_000

/** A used-up rate is checked this often, because a restore or a test can remove the starts that it has counted. */
const RATE_LIMITED_MS_MAX = 10_000

/**
 * When a quota has room again, the first claim gets it. Each line therefore waits a random time longer, of at most `ms`
 * and this part of the period. Otherwise the same name would be first every time.
 */
const QUOTA_JITTER = { ms: 50, part: 1 / 50 }

/** Longer than any period of a rate. */
const UNSERVED_MS_MAX = 1e11

/** The attempts with one key that have ended. `failures` counts those after the last success. */
interface KeyEnds {
  readonly scope: string
  readonly has_succeeded: boolean
  readonly failures: number
}

/** What a claim needs from the last poll. */
export type Polled = Pick<Poll, 'timersFromMs' | 'overdue' | 'heldAccounts' | 'lateNames'>

/** A completion that waits for the next claim (attempts-keep-no-literals in `item-slot.ts`). */
export class PendingCompletion {
  readonly json: string
  /** The operation of the attempt. */
  readonly operation: OperationContext | undefined = currentContext()
  readonly resolve: (isApplied: boolean) => void

  constructor(json: string, resolve: (isApplied: boolean) => void) {
    this.json = json
    this.resolve = resolve
  }
}

/** The slots of one line, or of several that share them. At most one claim for them is in flight. */
export interface SlotGroup {
  /** The name of its first line. */
  readonly name: string
  readonly running: Set<SlotHolder>
  /** The items that have given up their slots, although their functions still run. */
  readonly overdue: Set<SlotHolder>
  isInFlight: boolean
}

/** One line. */
export class Line {
  readonly name: string
  readonly queue: QueueDefinition
  readonly group: SlotGroup
  readonly completions: PendingCompletion[] = []
  /** The quota for which its items wait, if its last request has counted against that. */
  requestedQuota: Quota | undefined
  /** True if its last claim has failed or found its name locked. It then claims alone, and so delays no other line. */
  claimsAlone = false
  /** True if it had a turn that was due when that was last known. */
  hasBacklog = false
  hasSuspects = false
  /** True if it is due only because of `guess`. */
  isGuess = false
  /** The number of the last claim that has given it items. */
  servedBy = 0
  /** The monotonic time from which there may be items to claim. */
  #dueMs = Infinity
  /** The monotonic time of the last `lookIn`. */
  #askedMs = -Infinity
  /** The monotonic time before which it claims nothing, because of its `rate.max`. */
  #pausedUntilMs = -Infinity
  /** Where the next scan of its turns begins, by the database's clock. */
  #fromMs = 0
  /** Where the scan after that begins at the latest, because a sweep has found a turn there. */
  #sweptMs = Infinity
  readonly #context: Runtime
  /** True if its queue declares limits that instances have to agree on. A step's quota is enforced by permits. */
  readonly #hasSharedLimits: boolean
  #limits: Limits
  #quota: Quota | undefined
  readonly #ends = new Map<string, KeyEnds>()
  /** The monotonic time at which each account with running items has last got a permit without a claim. */
  readonly #permitsMs = new Map<string, number>()
  #sentEnds: readonly KeyEnds[] = []

  /** @throws HF_CONFIG_INVALID if the shards cannot divide a limit. */
  constructor(context: Runtime, queue: QueueDefinition, name: string, group?: SlotGroup) {
    this.name = name
    this.queue = queue
    this.group = group ?? { name, running: new Set(), overdue: new Set(), isInFlight: false }
    this.#context = context
    this.#limits = limitsOf(queue, placementOf(context).databases)
    this.#hasSharedLimits = isShared(this.#limits)
  }

  /** True if instances have to agree on its claims. */
  get isShared(): boolean {
    return this.queue.isOrdered ?? isShared(this.#limits)
  }

  /**
   * Says for which quota its items wait, and returns the limits that follow. Only a step names a quota, so until one
   * has done so in this process, the items are claimed without permits.
   *
   * @throws HF_CONFIG_INVALID if the shards cannot divide it.
   */
  applyQuota(quota: Quota): Limits {
    this.#limits = limitsOf({ ...this.queue, rate: quota }, placementOf(this.#context).databases)
    this.#quota = quota
    return this.#limits
  }

  /** Call it when a running item of the account has got a permit. */
  recordPermit(account: string): void {
    if (this.#permitsMs.size > this.usedSlots) {
      const running = this.#countByAccount()
      for (const each of this.#permitsMs.keys())
        if (!running.has(each)) this.#permitsMs.delete(each)
    }
    this.#permitsMs.set(account, this.#nowMs)
  }

  /** Returns the time since `recordPermit`, but at most `UNSERVED_MS_MAX`. */
  unservedMsOf(account: string): number {
    return Math.min(this.#nowMs - (this.#permitsMs.get(account) ?? -Infinity), UNSERVED_MS_MAX)
  }

  /** Call it when starts no longer count against its rate. */
  resume(): void {
    this.#pausedUntilMs = -Infinity
    this.lookIn(0)
  }

  /** The monotonic time from which a claim is worthwhile. */
  get dueMs(): number {
    return Math.max(this.#dueMs, this.#pausedUntilMs)
  }

  get usedSlots(): number {
    return this.group.running.size
  }

  /** The number of items that the next claim may take. */
  get freeSlots(): number {
    return Math.min(this.#slots - this.usedSlots, this.#overrideRoom(this.#findOverrides()))
  }

  /** True if its own slots would let any account's item start at once. */
  get hasRoom(): boolean {
    return hasAccountRoom(this.usedSlots, this.#slots - this.usedSlots)
  }

  /** True if it has something to send, even without a free slot. */
  get hasWrites(): boolean {
    return this.completions.length > 0 || this.#ends.size > 0
  }

  /** Makes the worker claim after at most this time. */
  lookIn(ms: number): void {
    this.isGuess &&= ms > 0
    this.#askedMs = this.#nowMs
    this.#dueMs = Math.min(this.#dueMs, this.#askedMs + Math.ceil(ms))
  }

  /** Makes the worker claim although nothing says that there are items. */
  guess(): void {
    if (this.#dueMs <= this.#nowMs) return
    this.lookIn(0)
    this.isGuess = true
  }

  /** Call it when a sweep has found the first turn of the line, which can lie before the cursor. */
  onSwept(firstMs: number, nowMs: number): void {
    this.#sweptMs = Math.min(this.#sweptMs, firstMs - 1)
    this.hasBacklog = firstMs <= nowMs
    this.lookIn(Math.max(0, firstMs - nowMs))
  }

  /** Call it when a sweep that began at the monotonic time `startedMs` has found no turn. */
  onSweptEmpty(startedMs: number): void {
    if (this.#askedMs >= startedMs) return
    this.#dueMs = Infinity
    this.hasBacklog = false
  }

  /** True if a rule applies to an item that only a claim enforces. */
  isRestricted({ name, account, crashes }: ClaimedItem, { heldAccounts }: Polled): boolean {
    return (
      this.#hasSharedLimits ||
      this.#findOverrides(account).length > 0 ||
      isolationMs(crashes) > 0 ||
      heldAccounts.some((each) => each.name === name && each.account === account)
    )
  }

  /** Counts the start of an item against the rates of overrides. */
  recordStart({ account }: SlotHolder): void {
    for (const each of this.#findOverrides(account)) each.recordStart(this.#nowMs, this.#rateKey)
  }

  /** Gives an item a slot. */
  hold(item: SlotHolder): void {
    this.group.running.add(item)
  }

  /** Frees the slot of an item. Returns false if it had none. */
  free(item: SlotHolder, outcome: Outcome | undefined): boolean {
    if (!this.group.running.delete(item)) return false
    if (this.hasBacklog || this.isShared) this.lookIn(0)
    else if (this.group.isInFlight) this.guess()
    if (waitsForEnds(this.#limits))
      this.#addEnds({
        scope: scopeOf(item.name, item),
        has_succeeded: outcome?.hasAdvanced ?? outcome?.status === 'completed',
        failures: Number(outcome?.isFailure === true),
      })
    return true
  }

  /** Returns the request for up to `slots` items, if there is anything to ask. `receive` or `onFailed` must follow. */
  request(slots: number, { heldAccounts, timersFromMs, overdue }: Polled): object | undefined {
    if (slots === 0 && this.#ends.size === 0) return undefined
    const { name, version, rate = this.#quota, breaker, batch } = this.queue
    this.requestedQuota = this.#quota
    const limits = this.#limits
    const held = heldAccounts.filter((each) => each.name === name)
    this.#dueMs = Infinity
    this.isGuess = false
    this.#fromMs = Math.min(this.#fromMs, this.#sweptMs)
    this.#sweptMs = Infinity
    this.#sentEnds = [...this.#ends.values()]
    this.#ends.clear()
    // JSON turns `Infinity` into null, which means no limit.
    return {
      line: this.name,
      name,
      version,
      from_ms: this.#fromMs,
      slots,
      free: this.#slots - this.usedSlots,
      running: Object.fromEntries(this.#countByAccount()),
      room: Object.fromEntries([
        ...this.#roomByAccount(),
        ...held.filter(({ isStopped }) => isStopped).map(({ account }) => [account, 0]),
      ]),
      crashing: held.map(({ account }) => account),
      ...(batch && { batch_max: batch.maxSize, batch_wait_ms: batch.maxWaitMs }),
      is_shared: this.isShared,
      ...(this.isShared && {
        max: limits.running,
        max_per_key: limits.runningPerKey,
        quota: limits.quota,
        rate_max: limits.starts,
        rate_max_per_key: limits.startsPerKey,
        rate_per_ms: rate?.perMs,
        breaker_failures: breaker?.failures,
        breaker_cooldown_ms: breaker?.cooldownMs,
        leases_from_ms: Math.max(0, timersFromMs),
        overdue_from_ms: overdue?.fromMs,
        overdue_until_ms: overdue?.untilMs,
        ended: this.#sentEnds.length > 0 ? this.#sentEnds : undefined,
      }),
    }
  }

  /** Decides when to claim again. A report is null if the name was locked, so that nothing has happened. */
  receive(report: LineReport | null): void {
    this.claimsAlone = report === null
    if (report === null) {
      const newer = [...this.#ends.values()]
      this.#ends.clear()
      for (const each of [...this.#sentEnds, ...newer]) this.#addEnds(each)
      return this.lookIn(0)
    }
    const { nowMs, hasMore, pausedUntilMs } = report
    const firstMs = report.firstMs ?? Infinity
    this.#fromMs = Math.min(firstMs - 1, nowMs - COMMIT_MARGIN_MS)
    this.hasBacklog = firstMs <= nowMs
    this.hasSuspects = report.hasSuspects
    const jitterMs = this.drawJitterMs()
    if (pausedUntilMs !== null)
      this.#pausedUntilMs =
        this.#nowMs + Math.min(pausedUntilMs - nowMs, RATE_LIMITED_MS_MAX) + jitterMs
    if (!this.hasBacklog) this.lookIn(firstMs - nowMs + jitterMs)
    else if (hasMore || pausedUntilMs !== null) this.lookIn(0)
    else this.lookIn(Math.min((report.laterMs ?? Infinity) - nowMs + jitterMs, RECHECK_MS))
    // Finding an override marks it as one that has matched work.
    for (const account of report.overridden) this.#findOverrides(account)
  }

  /** Call it if the claim has failed. The ends of its keys are lost, and their turns come due by themselves. */
  onFailed(retryInMs: number): void {
    this.claimsAlone = true
    this.lookIn(retryInMs)
  }

  /** Returns how much longer to wait for a quota than necessary (`QUOTA_JITTER`). */
  drawJitterMs(): number {
    const { rate = this.#quota } = this.queue
    if (rate === undefined || this.#limits.quota === undefined) return 0
    const maxMs = Math.min(QUOTA_JITTER.ms, QUOTA_JITTER.part * rate.perMs)
    return randomInteger(this.#context.world.random, Math.ceil(maxMs))
  }

  #addEnds(ends: KeyEnds): void {
    const earlier = this.#ends.get(ends.scope)
    this.#ends.set(
      ends.scope,
      earlier === undefined || ends.has_succeeded
        ? ends
        : { ...earlier, failures: earlier.failures + ends.failures },
    )
  }

  #countByAccount(items: Iterable<SlotHolder> = this.group.running): ReadonlyMap<string, number> {
    const counts = new Map<string, number>()
    for (const { account } of items) counts.set(account, (counts.get(account) ?? 0) + 1)
    return counts
  }

  /** Returns how many more items may start for each account that has overrides of its own. */
  #roomByAccount(): readonly (readonly [string, number])[] {
    const { operatorOverrides } = this.#context
    const { running, overdue } = this.group
    const own = (operatorOverrides?.list(this.#nowMs) ?? NO_OVERRIDES).filter(
      ({ stored }) => stored.tenant !== '' && this.queue.overrideTargets.includes(stored.target),
    )
    return [...Map.groupBy(own, ({ stored }) => stored.tenant)].map(([account, overrides]) => [
      account,
      Math.min(
        this.#slots,
        this.#overrideRoom(
          overrides,
          this.#countByAccount([...running, ...overdue]).get(account) ?? 0,
        ),
      ),
    ])
  }

  #overrideRoom(
    overrides: readonly ActiveOverride[],
    running = this.usedSlots + this.group.overdue.size,
  ): number {
    return Math.min(...overrides.map((each) => each.room(this.#nowMs, running, this.#rateKey)))
  }

  #findOverrides(account?: string): readonly ActiveOverride[] {
    const { operatorOverrides } = this.#context
    if (operatorOverrides === undefined || operatorOverrides.isEmpty) return NO_OVERRIDES
    return operatorOverrides.find(this.#nowMs, this.queue.overrideTargets, account)
  }

  get #slots(): number {
    return this.queue.countSlots?.(this.name) ?? this.#limits.slots
  }

  get #rateKey(): string {
    return `${placementOf(this.#context).name}/${this.group.name}`
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }
}
