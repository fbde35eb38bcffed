/**
 * Turns counts of good and bad events over time into an error budget and burn-rate alerts. The
 * Prometheus rules are generated from the same thresholds, and a test holds the two to the same
 * firing times.
 *
 * The burn rate is the fraction of bad events divided by the fraction that the objective allows. At
 * a rate of 1, the budget lasts exactly for the window. An alert needs a high rate over a long
 * period, which makes it significant, and over a short one, which lets it clear soon after a fix.
 *
 * Invariants:
 *   alerts-need-enough-bad-events: No burn alert fires for fewer than `BAD_EVENTS_MIN` bad events in its long period.
 *   missing-data-is-never-ok: An objective without measurements is `no-data` and one without events is `idle`. Neither
 *     is ever `ok`.
 *   overdue-events-keep-burning: An overdue event is bad in every period until it is delivered, so that a stalled edge
 *     burns its budget although it delivers nothing.
 *
 * Source: "The Site Reliability Workbook", chapter 5, "Multiwindow, Multi-Burn-Rate Alerts".
 */
import { COUNT_MAX, type Objective } from 'holdfast/internal'

/** One measurement of an objective, summed over all instances. */
export interface ObjectiveSample {
  readonly atMs: number
  /** The good and bad events since the previous sample. Add a sample even if both are 0. */
  readonly good: number
  readonly bad: number
  /**
   * For a lag objective, the undelivered events that are already late. Leave it unset if the
   * producer's database could not be measured.
   */
  readonly overdue?: number | undefined
}

/** The condition of one burn-rate alert. */
export interface BurnRule {
  readonly alert: 'HoldfastFastBurn' | 'HoldfastMediumBurn' | 'HoldfastSlowBurn'
  readonly severity: 'page' | 'ticket'
  readonly longMs: number
  readonly shortMs: number
  /** The alert fires if the fraction of bad events exceeds this in both periods. */
  readonly badRatio: number
  /** The alert also fires if this many events are overdue. */
  readonly overdueMax?: number
}

/** An alert that is firing. */
export interface FiringAlert {
  readonly alert: BurnRule['alert'] | 'HoldfastObjectiveNoData'
  readonly severity: BurnRule['severity']
}

/** The state of an objective at one moment. */
export interface ObjectiveStatus {
  /** `burning`: a burn alert fires. `exhausted`: none does, but the budget is used up. */
  readonly state: 'ok' | 'burning' | 'exhausted' | 'idle' | 'no-data'
  /** The events in the objective's window. `bad` includes the overdue ones. */
  readonly good: number
  readonly bad: number
  /** The unused fraction of the budget. It can be negative, and is unset without events. */
  readonly budgetRemaining: number | undefined
  /** The burn rate over the last hour. It is unset without events in that hour. */
  readonly burnRate: number | undefined
  readonly firing: readonly FiringAlert[]
}

/** At low traffic, one error is a large fraction of all events but does not indicate an outage. */
export const BAD_EVENTS_MIN = 5

/** An objective has no data after this long without a measurement. */
export const NO_DATA_MS = 300_000

const HOUR_MS = 3_600_000

/** Each alert fires when `budget` of the error budget is used within `longMs`. */
const TIERS = [
  { alert: 'HoldfastFastBurn', severity: 'page', budget: 0.02, longMs: HOUR_MS },
  { alert: 'HoldfastMediumBurn', severity: 'page', budget: 0.05, longMs: 6 * HOUR_MS },
  { alert: 'HoldfastSlowBurn', severity: 'ticket', budget: 0.1, longMs: 72 * HOUR_MS },
] as const

/** Without a limit, the threshold of a low target would exceed 1 and could never be reached. */
const BAD_RATIO_MAX = 0.9

/** Returns the alerts of an objective. For 30 days, their burn rates are 14.4, 6 and 1. */
export function burnRules({ kind, target, windowMs }: Objective): readonly BurnRule[] {
  return TIERS.map(({ alert, severity, budget, longMs }, index) => {
    // Below a rate of 1, the objective is being met.
    const rate = Math.max(1, (budget * windowMs) / longMs)
    const badRatio = Number(Math.min(BAD_RATIO_MAX, rate * (1 - target)).toPrecision(6))
    const rule = { alert, severity, longMs, shortMs: longMs / 12, badRatio }
    // Counting stops at this number, so the true ratio can be arbitrarily higher.
    return kind === 'lag' && index === 0 ? Object.assign(rule, { overdueMax: COUNT_MAX }) : rule
  })
}

/** Evaluates an objective at `nowMs`. The samples must be in time order. Later ones are ignored. */
export function evaluateObjective(
  objective: Objective,
  samples: readonly ObjectiveSample[],
  nowMs: number,
): ObjectiveStatus {
  const latest = samples.findLast(
    ({ atMs, overdue }) => atMs <= nowMs && (objective.kind !== 'lag' || overdue !== undefined),
  )
  const hasData = latest !== undefined && nowMs - latest.atMs <= NO_DATA_MS
  const overdue = hasData ? (latest.overdue ?? 0) : 0
  const over = (periodMs: number): Totals => sumSamples(samples, nowMs - periodMs, nowMs, overdue)
  const isFiring = ({ longMs, shortMs, badRatio, overdueMax = Infinity }: BurnRule): boolean => {
    const long = over(longMs)
    const isBurning = long.badRatio > badRatio && over(shortMs).badRatio > badRatio
    return (isBurning && long.bad >= BAD_EVENTS_MIN) || overdue >= overdueMax
  }
  const firing: FiringAlert[] = burnRules(objective)
    .filter(isFiring)
    .map(({ alert, severity }) => ({ alert, severity }))
  if (!hasData) firing.push({ alert: 'HoldfastObjectiveNoData', severity: 'page' })
  const burnRateOf = ({ badRatio }: Totals): number | undefined =>
    Number.isNaN(badRatio) ? undefined : badRatio / (1 - objective.target)
  const window = over(objective.windowMs)
  const used = burnRateOf(window)
  return {
    state: hasData ? stateOf(firing, used) : 'no-data',
    good: window.good,
    bad: window.bad,
    budgetRemaining: used === undefined ? undefined : 1 - used,
    burnRate: burnRateOf(over(HOUR_MS)),
    firing,
  }
}

interface Totals {
  readonly good: number
  readonly bad: number
  /** NaN without events, which is not greater than any threshold. */
  readonly badRatio: number
}

function sumSamples(
  samples: readonly ObjectiveSample[],
  afterMs: number,
  untilMs: number,
  overdue: number,
): Totals {
  let good = 0
  let bad = overdue
  for (const sample of samples) {
    if (sample.atMs <= afterMs || sample.atMs > untilMs) continue
    good += sample.good
    bad += sample.bad
  }
  return { good, bad, badRatio: bad / (good + bad) }
}

function stateOf(
  firing: readonly FiringAlert[],
  used: number | undefined,
): ObjectiveStatus['state'] {
  if (firing.length > 0) return 'burning'
  if (used === undefined) return 'idle'
  return used > 1 ? 'exhausted' : 'ok'
}
