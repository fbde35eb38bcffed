/**
 * Reads the durations and times of commands, the admin API and the console. `name` is that of the flag or the field.
 */
import { HoldfastError, isHoldfastError } from '../errors/error.ts'
import { type Duration, durationMs } from './duration.ts'
import { toEpochMs } from './point-in-time.ts'

/** Returns a duration in milliseconds. @throws HF_USAGE (effect none) */
export function parseDurationArgument(name: string, text: string): number {
  try {
    // `durationMs` validates the text.
    return durationMs(text as Duration)
  } catch (error) {
    if (!isHoldfastError(error)) throw error
    throw new HoldfastError('HF_USAGE', { detail: `${name}: ${error.detail}`, fix: error.fix })
  }
}

/** Returns a time in milliseconds since the Unix epoch. @throws HF_USAGE (effect none) */
export function parseTimeArgument(name: string, text: string): number {
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_USAGE', { detail: `${name}: ${problem}` })
  const ms = toEpochMs(text, invalid)
  if (ms >= 0) return ms
  throw invalid('the time must not be before 1970')
}
