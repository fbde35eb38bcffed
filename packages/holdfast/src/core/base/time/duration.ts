/**
 * Human-readable durations: a number followed by a unit, checked at compile time.
 */
import { HoldfastError } from '../errors/error.ts'

/**
 * A duration such as `'800ms'`, `'3s'`, `'10m'`, `'24h'` or `'7d'`. A number without a unit does
 * not compile.
 */
export type Duration = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

/** The length of each unit of a duration. */
export const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/** One year, the longest retention of idempotency keys. No option accepts a longer duration. */
const DURATION_MS_MAX = 366 * 86_400_000

/**
 * Converts a duration to milliseconds.
 *
 * @throws HF_DECLARATION_INVALID unless it is a positive decimal number with a unit, and at most
 *   366 days.
 */
export function durationMs(duration: Duration): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(duration) ?? []
  const ms = Number(amount) * (MS_PER_UNIT[unit ?? ''] ?? Number.NaN)
  if (ms > 0 && ms <= DURATION_MS_MAX) return ms
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `Invalid duration '${duration}'. Use a positive duration of at most 366 days, such as '800ms' or '3s'.`,
    fix: 'Write a number above zero and one of the units ms, s, m, h and d, without a space.',
  })
}
