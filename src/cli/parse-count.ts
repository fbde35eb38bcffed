/**
 * Parses a count on the command line.
 *
 * It is apart from `arguments.ts`, which the test kit loads: Commander is an ES module, and Jest cannot load one.
 */
import { InvalidArgumentError } from 'commander'

/** The highest value that `parseCount` accepts. */
export const COUNT_MAX = 100_000

/** Parses the value of an option such as `--limit`. */
export function parseCount(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= COUNT_MAX) return Number(text)
  throw new InvalidArgumentError(`Pass an integer from 1 to ${COUNT_MAX}.`)
}
