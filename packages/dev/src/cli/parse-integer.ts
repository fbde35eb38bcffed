/**
 * Parses decimal and hexadecimal integers in command-line options.
 */
import { HoldfastError } from 'holdfast/internal'

/**
 * Parses an integer from 0 to `max`.
 *
 * @throws HF_USAGE (effect none) with the option's name and range.
 */
export function parseInteger(option: string, text: string, max: number): number {
  const value = /^(0x[0-9a-f]+|\d+)$/i.test(text) ? Number(text) : Number.NaN
  if (value >= 0 && value <= max) return value
  throw new HoldfastError('HF_USAGE', {
    detail: `${option} must be a whole number from 0 to ${max}, not '${text}'`,
  })
}
