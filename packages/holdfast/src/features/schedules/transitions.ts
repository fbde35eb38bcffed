/**
 * The state of a schedule and its transitions. They are pure functions of the stored state, the
 * declaration and the database's time, in milliseconds since the Unix epoch.
 *
 * Invariants:
 *   R1. The pending slot is later than every slot that has committed, whatever the clock does. Only an
 *       operator's backfill returns to earlier slots.
 *   R2. At most one attempt holds the claim, and only that attempt can commit.
 *   R3. At most `maxCatchUp` slots wait behind the one that is running or failing.
 *   R4. One expression and zone are in effect at a time. They are replaced only when no instance
 *       that declares them has responded to a challenge (ADR 0039).
 *   R5. After CRASHES_MAX attempts in a row have not finished, the schedule is parked: it makes one
 *       attempt per hour, or when an operator requests one.
 *   R6. An attempt that an override rejects is not counted.
 */
import type { Schedule } from '../../model/index.ts'
import type { CronSlots } from '../../base/time/index.ts'
import { exponentialBackoffMs } from '../../base/async/index.ts'
import { isOverrideText } from '../../policy/index.ts'

/** A row of `hf.schedule`. The columns are described in `tables.ts`. */
export interface ScheduleState {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
  readonly slotMs: number
  readonly isManual: boolean
  readonly nextMs: number
  readonly attempts: number
  readonly crashes: number
  readonly claim: string | null
  readonly lastSlotMs: number | null
  readonly lastError: string | null
  readonly challengedMs: number | null
  readonly isPaused: boolean
  readonly backfill: { readonly lastMs: number; readonly requestedMs: number } | null
}

/** A schedule as this release declares it, with its parsed expression. */
export interface DeclaredSchedule extends Schedule {
  readonly slots: CronSlots
}

/** What an instance has to do next for a schedule. */
export type Step = 'none' | 'attempt' | 'challenge' | 'confirm' | 'replace'

/** With `missed: 'skip'`, the first attempt must start within this time after the slot. */
const LATENESS_MS_MAX = 60_000

/** A challenge is cleared at this age and not sooner, which limits the writes during a deploy. */
const CONFIRM_AFTER_MS = 3_000

/** A challenge that reaches this age shows that no instance declares the stored expression. */
const REPLACE_AFTER_MS = 15_000

/** A claim outlasts the timeout by this much, so that the attempt can record its own failure. */
const CLAIM_MARGIN_MS = 2_000

const CRASHES_MAX = 4

/** A backfill ends if one slot fails this often, because the regular slots wait for it. */
const BACKFILL_ATTEMPTS_MAX = 8

/** A parked schedule still resumes on its own after a fix, or if it was not the cause. */
const PARKED_MS = 3_600_000

const BACKOFF_BASE_MS = 1_000
const BACKOFF_CAP_MS = 300_000
const OVERRIDE_RECHECK_MS = 10_000

/** Returns the state of a new schedule. It has missed nothing. */
export function initialState(
  { name, cron, timeZone, slots }: DeclaredSchedule,
  nowMs: number,
): ScheduleState {
  const history = { lastSlotMs: null, lastError: null, challengedMs: null, crashes: 0 }
  const controls = { isPaused: false, backfill: null }
  return { name, cron, timeZone, ...history, ...controls, ...pending(slots.nextAfter(nowMs)) }
}

/** Returns true if an attempt holds a claim that has not expired. */
export function isRunning({ claim, nextMs }: ScheduleState, nowMs: number): boolean {
  return claim !== null && nowMs < nextMs
}

/** Returns true if the declared expression and zone are the ones in effect. */
export function isInEffect(declared: Schedule, state: ScheduleState): boolean {
  return declared.cron === state.cron && declared.timeZone === state.timeZone
}

/** Chooses the next step. `isExclusive` means that no other process can use the database. */
export function chooseStep(
  declared: Schedule,
  state: ScheduleState,
  { nowMs, isExclusive }: { readonly nowMs: number; readonly isExclusive: boolean },
): Step {
  // After the clock has jumped back, the age is negative.
  const challengeAgeMs = state.challengedMs === null ? undefined : nowMs - state.challengedMs
  if (isInEffect(declared, state)) {
    if (state.nextMs <= nowMs && !state.isPaused) return 'attempt'
    return (challengeAgeMs ?? 0) >= CONFIRM_AFTER_MS ? 'confirm' : 'none'
  }
  if (isExclusive) return 'replace'
  if (challengeAgeMs === undefined || challengeAgeMs < 0) return 'challenge'
  return challengeAgeMs >= REPLACE_AFTER_MS && !isRunning(state, nowMs) ? 'replace' : 'none'
}

/** Puts the declared expression into effect. A slot that is already due stays pending. */
export function replaceExpression(
  { cron, timeZone, slots }: DeclaredSchedule,
  state: ScheduleState,
  nowMs: number,
): ScheduleState {
  const replaced = { ...state, cron, timeZone, challengedMs: null }
  if (state.slotMs <= nowMs || state.attempts > 0 || state.isManual)
    return { ...replaced, claim: null, nextMs: state.slotMs }
  // The new expression applies from the challenge, so that the wait loses none of its slots.
  const sinceMs = Math.max(state.challengedMs ?? nowMs, state.lastSlotMs ?? 0)
  return { ...replaced, ...pending(slots.nextAfter(sinceMs)) }
}

/** Applies the policy for missed slots, and gives `claim` the slot that is then due, if any. */
export function startAttempt(
  declared: DeclaredSchedule,
  state: ScheduleState,
  { nowMs, claim }: { readonly nowMs: number; readonly claim: string },
): ScheduleState {
  const crashes = countCrashes(state)
  if (state.claim !== null && crashes >= CRASHES_MAX) {
    const lastError = `parked for an hour, because ${crashes} attempts in a row did not finish. Its handler may crash the process`
    return { ...state, crashes, lastError, claim: null, nextMs: nowMs + PARKED_MS }
  }
  if (state.backfill !== null && state.attempts >= BACKFILL_ATTEMPTS_MAX)
    return endBackfill(declared.slots, state)
  const slotMs = state.backfill === null ? selectSlot(declared, state, nowMs) : state.slotMs
  const selected = {
    ...state,
    ...(slotMs === state.slotMs ? {} : pending(slotMs)),
    crashes,
    lastError: state.claim === null ? state.lastError : UNFINISHED,
    challengedMs: null,
  }
  if (selected.nextMs > nowMs) return selected
  const nextMs = nowMs + declared.timeoutMs + CLAIM_MARGIN_MS
  return { ...selected, claim, nextMs, attempts: selected.attempts + 1 }
}

/** Returns the attempts in a row that did not finish, for a schedule whose next attempt is due. */
export function countCrashes({ crashes, claim }: ScheduleState): number {
  return claim === null ? crashes : crashes + 1
}

/** Returns true if `startAttempt` has parked the schedule (R5). */
export function wasParked(previous: ScheduleState, state: ScheduleState): boolean {
  return state.crashes > previous.crashes && state.crashes >= CRASHES_MAX
}

const UNFINISHED = 'an attempt did not finish: its instance crashed, paused or lost the database'

function selectSlot(
  { missed, maxCatchUp, slots }: DeclaredSchedule,
  state: ScheduleState,
  nowMs: number,
): number {
  const isStarted = state.attempts > 0
  // The prepare phase of a started slot may have had effects, which only that slot can complete.
  if (isStarted && missed === 'all') return state.slotMs
  const slotMs = slots.oldestOfLast(maxCatchUp, state.slotMs, nowMs)
  const mayBeLate = isStarted ? slotMs === state.slotMs : state.isManual
  const isTooLate = missed === 'skip' && !mayBeLate && nowMs - slotMs > LATENESS_MS_MAX
  return isTooLate ? slots.nextAfter(slotMs) : slotMs
}

/** Returns the state that commits together with the handler's writes. */
export function completeAttempt({ slots }: DeclaredSchedule, state: ScheduleState): ScheduleState {
  const history = { lastSlotMs: state.slotMs, lastError: null, challengedMs: null, crashes: 0 }
  const completed = { ...state, ...history, ...pending(slots.nextAfter(state.slotMs)) }
  if (state.backfill === null) return completed
  const next = { ...completed, lastSlotMs: Math.max(state.slotMs, state.lastSlotMs ?? 0) }
  return next.slotMs <= state.backfill.lastMs ? next : endBackfill(slots, next)
}

/** Returns to past slots. The result is `undefined` if a slot is due, which would be lost. */
export function startBackfill(
  state: ScheduleState,
  slots: readonly number[],
  nowMs: number,
): ScheduleState | undefined {
  if (state.slotMs <= nowMs || state.attempts > 0 || state.isManual) return undefined
  const backfill = { lastMs: Math.max(...slots), requestedMs: nowMs }
  return { ...state, ...pending(Math.min(...slots)), nextMs: nowMs, backfill }
}

function endBackfill(slots: CronSlots, state: ScheduleState): ScheduleState {
  const sinceMs = Math.max(state.backfill?.requestedMs ?? 0, state.lastSlotMs ?? 0)
  return { ...state, ...pending(slots.nextAfter(sinceMs)), backfill: null }
}

/** Releases the claim of a failed attempt and sets the time of the retry. `jitter` is in [0, 1), and `error` begins with its code. */
export function failAttempt(
  { missed, slots }: DeclaredSchedule,
  state: ScheduleState,
  { nowMs, jitter, error }: { readonly nowMs: number; readonly jitter: number; error: string },
): ScheduleState {
  const isOverridden = isOverrideText(error)
  // One attempt remains, which marks the slot as started.
  const attempts = isOverridden ? Math.max(1, state.attempts - 1) : state.attempts
  const backoffMs = isOverridden
    ? OVERRIDE_RECHECK_MS
    : exponentialBackoffMs(BACKOFF_BASE_MS, state.attempts - 1, BACKOFF_CAP_MS)
  const retryMs = nowMs + Math.round((backoffMs * (1 + jitter)) / 2)
  // A backoff must not delay a slot that replaces the failing one.
  const isKept = missed === 'all' || state.backfill !== null
  const nextMs = isKept ? retryMs : Math.min(retryMs, slots.nextAfter(state.slotMs))
  return {
    ...state,
    claim: null,
    nextMs,
    attempts,
    lastError: error,
    challengedMs: null,
    crashes: 0,
  }
}

/** Makes a run due now: the pending slot if it is due or failing, and otherwise an extra slot. */
export function requestRun(state: ScheduleState, nowMs: number): ScheduleState {
  if (state.attempts > 0 || state.isManual) return { ...state, nextMs: nowMs }
  if (state.slotMs <= nowMs) return { ...state, isManual: true }
  const slotMs = Math.max(nowMs, (state.lastSlotMs ?? 0) + 1)
  return { ...state, ...pending(slotMs), isManual: true, nextMs: nowMs }
}

function pending(
  slotMs: number,
): Pick<ScheduleState, 'slotMs' | 'nextMs' | 'isManual' | 'attempts' | 'claim'> {
  return { slotMs, nextMs: slotMs, isManual: false, attempts: 0, claim: null }
}
