/**
 * Run-time checks of option objects. Node runs TypeScript without type-checking it, so a misspelled
 * option would otherwise be ignored.
 */
import { isTemporal, temporalTypeOf } from '../base/time/temporal.ts'
import { type Duration, durationMs } from '../base/time/duration.ts'
import { HoldfastError } from '../base/errors/error.ts'

/**
 * Describes the first property of `options` that is not in `valid`, or returns `undefined` if there
 * is none. The options in `unlisted` are accepted but not suggested, because only a service can use them.
 */
export function describeUnknownOption(
  options: object,
  valid: readonly string[],
  unlisted: readonly string[] = [],
): string | undefined {
  // Such a value has no keys, so it would pass for empty options.
  if (isTemporal(options))
    return `expected an object with options, but got a Temporal.${temporalTypeOf(options)}. Valid options: ${valid.join(', ') || 'none'}`
  const unknown = Object.keys(options).find(
    (name) => !valid.includes(name) && !unlisted.includes(name),
  )
  if (unknown === undefined) return undefined
  return `unknown option '${unknown}'. Valid options: ${valid.join(', ') || 'none'}`
}

/**
 * Checks the names of options.
 *
 * @throws HF_DECLARATION_INVALID if `options` has a property that is neither in `valid` nor in `unlisted`.
 */
export function assertKnownOptions(
  where: string,
  options: object,
  valid: readonly string[],
  unlisted?: readonly string[],
): void {
  const problem = describeUnknownOption(options, valid, unlisted)
  if (problem !== undefined)
    throw invalidDeclaration(where, problem, 'Use one of the valid options, or remove this one.')
}

/** Checks an enumerated option. @throws HF_DECLARATION_INVALID if `value` is not in `valid`. */
export function assertOneOf(
  where: string,
  name: string,
  value: string,
  valid: readonly string[],
): void {
  if (valid.includes(value)) return
  throw invalidDeclaration(where, `${name} is '${value}'. Valid values: ${valid.join(', ')}`)
}

/** @throws HF_DECLARATION_INVALID if `value` is not an integer from 1 to `max`. */
export function assertCount(where: string, name: string, value: number, max: number): void {
  if (Number.isInteger(value) && value >= 1 && value <= max) return
  const given = typeof value === 'string' ? `the string ${JSON.stringify(value)}` : value
  throw invalidDeclaration(where, `${name} must be an integer from 1 to ${max}, but is ${given}`)
}

/**
 * Creates the error for an invalid declaration. `where` names it, for example `service 'orders'`.
 */
export function invalidDeclaration(where: string, problem: string, fix?: string): HoldfastError {
  return new HoldfastError('HF_DECLARATION_INVALID', { detail: `${where}: ${problem}`, fix })
}

/** Checks a numeric option. @throws HF_DECLARATION_INVALID */
export function assertPositiveInteger(where: string, name: string, value: number): void {
  if (Number.isSafeInteger(value) && value >= 1) return
  const given = typeof value === 'string' ? `the string ${JSON.stringify(value)}` : value
  throw invalidDeclaration(where, `${name} must be a positive integer, but is ${given}`)
}

/** Converts a duration to milliseconds. @throws HF_DECLARATION_INVALID with the name of the option */
export function optionMs(
  where: string,
  option: string,
  duration: Duration,
  range: { readonly canBeZero?: boolean } = {},
): number {
  try {
    return durationMs(duration, range)
  } catch (error) {
    throw error instanceof HoldfastError
      ? invalidDeclaration(`${where}: ${option}`, error.detail, error.fix)
      : error
  }
}

/** Like `optionMs`, for a wait that can also be zero. */
export function waitOptionMs(where: string, option: string, duration: Duration): number {
  return optionMs(where, option, duration, { canBeZero: true })
}
