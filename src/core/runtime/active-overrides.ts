/**
 * The operator overrides that one instance of a service enforces (ADR 0097). It does no I/O.
 *
 * Invariants:
 *   overrides-only-tighten: An override is checked in addition to the declared limits, so it cannot loosen one.
 *   overrides-expire-locally: It expires by the monotonic clock, even if no database can be reached.
 *   rejected-work-uses-no-rate: Work that an override rejects uses up none of any override's rate.
 *   admitted-traces-borrow-starts: A trace that a rate has admitted can borrow further starts, which later work repays.
 *     The average rate holds, and work that needs several calls can finish under a rate that is below their number.
 */
import { toDeclaredName } from '../model/worker-name.ts'
import { findHoldfastError, HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { RateLimiter } from './rate-limit.ts'

/** What an override restricts. Each limit applies to each instance separately. */
export interface OverrideLimits {
  /** Nothing starts. For calls, this forces the circuit breaker open. */
  readonly pause?: boolean | undefined
  /** The most that run at a time. */
  readonly concurrency?: number | undefined
  /** The most that start per second. One second's worth can start at once. */
  readonly rate?: number | undefined
  /** The most attempts of one call. */
  readonly attempts?: number | undefined
  /** The deadline of one call. */
  readonly deadlineMs?: number | undefined
}

/** The two kinds of overrides. Each is set, cleared and expires without the other. */
export const OVERRIDE_PARTS = ['pause', 'limits'] as const

/** One of `OVERRIDE_PARTS`. */
export type OverridePart = (typeof OVERRIDE_PARTS)[number]

/** What an override applies to. */
export interface OverrideSelector {
  /** Such as `orders>payments`. `docs/services/overrides.md` lists the forms. */
  readonly target: string
  /** A tenant, or the ID of a user who has none. It is empty for all. */
  readonly tenant: string
  /** The name or address of a caller. It is empty for all. */
  readonly caller: string
}

/** A restriction that an operator or the application has set. Times are in ms since the Unix epoch. */
export interface OperatorOverride extends OverrideSelector {
  readonly id: string
  /**
   * What a stored change replaces. Further overrides of one part have numbers, as in `limits:2`. A change without a
   * part replaces `pause` and `limits`.
   */
  readonly part?: OverridePart | `${OverridePart}:${number}` | null
  readonly limits: OverrideLimits
  readonly actor: string
  readonly reason: string
  readonly startsAtMs: number
  /** When it expires, or when it was replaced or cleared. `NO_EXPIRY_MS` if it lasts until then. */
  readonly endsAtMs: number
}

/** The shortest delay that `Retry-After` can express. Work resumes soon after an override ends. */
const RETRY_AFTER_MS = 1_000

/** The most starts that a trace can borrow after each one that the rate has allowed (admitted-traces-borrow-starts). */
const OVERRIDE_BORROW_MAX = 20

/** The oldest trace is forgotten, and has to wait for the rate again. */
const BORROWERS_MAX = 1_000

/** An override, and what this instance has counted against it. */
export class ActiveOverride {
  readonly stored: OperatorOverride
  /** On the monotonic clock. */
  readonly untilMs: number
  /** The requests or attempts that have entered and not left. An override inherits those of the one it replaces. */
  inFlight = { count: 0 }
  /** False while no work has had its tenant and caller, which may be misspelled. */
  hasMatched = false
  readonly #rate: RateLimiter | undefined
  /** How many starts each trace can still borrow. */
  readonly #credit = new Map<string, number>()

  constructor(stored: OperatorOverride, untilMs: number) {
    const { rate } = stored.limits
    this.stored = stored
    this.untilMs = untilMs
    if (rate !== undefined)
      this.#rate = new RateLimiter({ perSecond: rate, burst: Math.ceil(rate) })
  }

  /** Returns how many more may start beside `running`. Each worker has its own rate, so that none starves another. */
  room(nowMs: number, running: number, worker = ''): number {
    const { concurrency = Infinity } = this.stored.limits
    return Math.max(0, Math.min(concurrency - running, this.startsLeft(nowMs, worker)))
  }

  /** Like `room`, without regard to the concurrency. */
  startsLeft(nowMs: number, worker = ''): number {
    return this.stored.limits.pause ? 0 : (this.#rate?.available(worker, nowMs) ?? Infinity)
  }

  /** Counts one start against the rate. */
  recordStart(nowMs: number, worker = ''): void {
    this.#rate?.charge(worker, nowMs)
  }

  /** True if a request or an attempt can start. Without a trace, it cannot borrow. */
  admits(nowMs: number, traceId?: string): boolean {
    if (this.inFlight.count >= (this.stored.limits.concurrency ?? Infinity)) return false
    return this.startsLeft(nowMs) > 0 || (this.#credit.get(traceId ?? '') ?? 0) > 0
  }

  /** Counts what `admits` has allowed. */
  enter(nowMs: number, traceId?: string): void {
    const startsLeft = this.startsLeft(nowMs)
    this.recordStart(nowMs)
    this.inFlight.count += 1
    if (traceId === undefined || startsLeft > OVERRIDE_BORROW_MAX) return
    const credit = startsLeft > 0 ? OVERRIDE_BORROW_MAX : (this.#credit.get(traceId) ?? 0) - 1
    this.#credit.delete(traceId)
    this.#credit.set(traceId, credit)
    const [oldest = ''] = this.#credit.keys()
    if (this.#credit.size > BORROWERS_MAX) this.#credit.delete(oldest)
  }

  /** Returns the error for rejected work. Public clients can see it, so it has no author or reason. */
  toError(
    code: 'HF_OVERRIDE_ACTIVE' | 'HF_CALLER_THROTTLED' = 'HF_OVERRIDE_ACTIVE',
  ): HoldfastError {
    const { target, tenant, limits } = this.stored
    const detail = `an operator has ${limits.pause ? 'paused' : 'limited'} ${target}${tenant && ' for this tenant'}`
    return new HoldfastError(code, { detail, retryAfterMs: RETRY_AFTER_MS })
  }
}

/** The result of a search that found nothing. */
export const NO_OVERRIDES: readonly ActiveOverride[] = []

/** The overrides of one service instance. */
export class OperatorOverrides {
  #all = NO_OVERRIDES

  /** Lets the path of a request skip all work in the usual case. */
  get isEmpty(): boolean {
    return this.#all.length === 0
  }

  /** Replaces all overrides. Those that remain keep their counts and their expiry. */
  replace(overrides: readonly ActiveOverride[]): void {
    const known = new Map(this.#all.map((each) => [overrideKey(each.stored), each]))
    this.#all = overrides.map((each) => {
      const previous = known.get(overrideKey(each.stored)) ?? each
      each.inFlight = previous.inFlight
      return previous.stored.id === each.stored.id ? previous : each
    })
  }

  /** Returns those that are in force. */
  list(nowMs: number): readonly ActiveOverride[] {
    return this.#all.filter(({ untilMs }) => nowMs < untilMs)
  }

  /** Returns those that apply to work with any of these names, for a tenant and a caller's names. */
  find(
    nowMs: number,
    targets: readonly string[],
    account?: string,
    callers?: readonly (string | undefined)[],
  ): readonly ActiveOverride[] {
    if (this.isEmpty) return NO_OVERRIDES
    const found = this.#all.filter(
      ({ untilMs, stored: { target, tenant, caller } }) =>
        nowMs < untilMs &&
        (tenant === '' || tenant === account) &&
        (caller === '' || callers?.includes(caller) === true) &&
        targets.includes(target),
    )
    for (const each of found) each.hasMatched = true
    return found
  }
}

/** Returns the override that has no room. Otherwise it counts the work, and `leaveOverrides` must follow. */
export function enterOverrides(
  overrides: readonly ActiveOverride[],
  nowMs: number,
  traceId?: string,
): ActiveOverride | undefined {
  for (const each of overrides) if (!each.admits(nowMs, traceId)) return each
  for (const each of overrides) each.enter(nowMs, traceId)
  return undefined
}

/** Ends work that `enterOverrides` has admitted. */
export function leaveOverrides(overrides: readonly ActiveOverride[]): void {
  for (const each of overrides) each.inFlight.count -= 1
}

/** Returns the lowest value of a limit, or `Infinity`. */
export function lowestLimit(
  overrides: readonly ActiveOverride[],
  name: 'attempts' | 'deadlineMs',
): number {
  let lowest = Infinity
  for (const { stored } of overrides) lowest = Math.min(lowest, stored.limits[name] ?? Infinity)
  return lowest
}

/** True if an override, here or in a callee, caused the error. It must not use up any retry limit. */
export function isOverridden(error: unknown): boolean {
  return (
    isHoldfastError(error, 'HF_OVERRIDE_ACTIVE') || isHoldfastError(error, 'HF_CALLER_THROTTLED')
  )
}

/** Returns an override's error that the application or `Promise.any` has wrapped, or else `thrown` itself. */
export function unwrapOverride(thrown: unknown): unknown {
  const branches: unknown[] = thrown instanceof AggregateError ? thrown.errors : []
  return [thrown, ...branches].map((each) => findHoldfastError(each)).find(isOverridden) ?? thrown
}

/** Describes what an override applies to, such as `orders for tenant acme`. */
export function describeSelector({ target, tenant, caller }: OverrideSelector): string {
  return `${toDeclaredName(target)}${tenant && ` for tenant ${tenant}`}${caller && ` for caller ${caller}`}`
}

/** Describes the limits of an override, such as `rate 5/s, attempts 1`. */
export function describeLimits({
  target,
  limits,
}: Pick<OperatorOverride, 'target' | 'limits'>): string {
  const { pause, concurrency, rate, attempts, deadlineMs } = limits
  if (pause) return target.includes('>') ? 'circuit forced open' : 'paused'
  const parts = [
    concurrency && `concurrency ${concurrency}`,
    rate && `rate ${rate}/s`,
    attempts && `attempts ${attempts}`,
    deadlineMs && `deadline ${deadlineMs} ms`,
  ]
  return parts.filter(Boolean).join(', ')
}

/** Returns the part that these limits set. */
export function partOf({ pause }: OverrideLimits): OverridePart {
  return pause === true ? 'pause' : 'limits'
}

/** Returns a key that is equal for overrides that replace each other. */
export function overrideKey({ target, tenant, caller, part }: OperatorOverride): string {
  return JSON.stringify([target, tenant, caller, part])
}
