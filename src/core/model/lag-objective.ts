/**
 * The option `objectives` of a subscription, and the checks that it shares with those of commands and queries.
 */
import { type Duration, durationMs } from '../base/time/duration.ts'
import { assertKnownOptions, invalidDeclaration } from './options.ts'

/** Requires that the fraction `target` of requests or events take at most `within`. */
export interface TimeObjective {
  readonly within: Duration
  /** A fraction of at least 0.5 and less than 1, such as 0.99. */
  readonly target: number
}

/** The objectives of a subscription. */
export interface SubscriptionObjectives {
  /** The fraction of events that must be handled within a time after they became due. */
  readonly lag: TimeObjective
  /** The rolling window of the error budget, from 7 to 90 days. @defaultValue '30d' */
  readonly window?: Duration
}

/** A subscription's lag objective, before the subscription is part of a service. */
export interface LagTarget {
  readonly target: number
  readonly withinMs: number
  readonly windowMs: number
}

/** The longest alert looks at three days, which must be well within the window. */
const WINDOW_MS = { min: 7 * 86_400_000, max: 90 * 86_400_000 }

/** Checks the objectives of a subscription. @throws HF_DECLARATION_INVALID */
export function resolveLag(subscription: string, options: SubscriptionObjectives): LagTarget {
  const where = `${subscription}: objectives`
  assertKnownOptions(where, Object(options), ['lag', 'window'])
  return { ...resolveTime(where, 'lag', options.lag), windowMs: resolveWindow(where, options) }
}

/** Checks an objective for a duration. @throws HF_DECLARATION_INVALID */
export function resolveTime(
  where: string,
  name: string,
  options: TimeObjective,
): Omit<LagTarget, 'windowMs'> {
  if (typeof options !== 'object' || options === null)
    throw invalidDeclaration(where, `${name} must look like { within: '300ms', target: 0.99 }`)
  assertKnownOptions(`${where}: ${name}`, options, ['within', 'target'])
  const target = checkTarget(where, `${name}.target`, options.target)
  return { target, withinMs: durationMs(options.within) }
}

/** Checks the fraction that must be good. @throws HF_DECLARATION_INVALID */
export function checkTarget(where: string, name: string, target: number): number {
  if (typeof target === 'number' && target >= 0.5 && target < 1) return target
  throw invalidDeclaration(
    where,
    `${name} is ${target}, but must be a fraction of at least 0.5 and less than 1, such as 0.999`,
  )
}

/** Returns the window of an error budget in milliseconds. @throws HF_DECLARATION_INVALID */
export function resolveWindow(
  where: string,
  { window = '30d' }: { readonly window?: Duration },
): number {
  const windowMs = durationMs(window)
  if (windowMs >= WINDOW_MS.min && windowMs <= WINDOW_MS.max) return windowMs
  throw invalidDeclaration(where, `window is ${String(window)}, but must be from 7d to 90d`)
}
