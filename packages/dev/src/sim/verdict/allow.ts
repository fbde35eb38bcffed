/**
 * The `allow` option of a scenario: failures that are intended and must not be reported.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import type { SimulateOptions } from '../options.ts'
import { operationsOf } from '../shrink/operations.ts'

/** A handler failure that is intended. */
export interface AllowedError {
  /**
   * The operation, as the violation names it: `orders.place` for a command or query,
   * `inventory<orders.placed` for a subscription, `shop POST /orders/:id` for an unmodified program.
   */
  readonly operation: string
  /** Tested against the violation's `detail`, for example `/^RangeError: over the limit/`. */
  readonly error: RegExp
}

/**
 * Exceptions to the checks that every simulation makes.
 *
 * @example
 * allow: { errors: [{ operation: 'shipping<orders.paid', error: /address has not arrived yet/ }] }
 */
export interface Allow {
  /** Handler failures that are not violations. @defaultValue none */
  readonly errors?: readonly AllowedError[]
  /** Operations that may never return a success or a business error, as the summary names them. @defaultValue none */
  readonly noResult?: readonly string[]
  /** The workload may send no request, for programs that only do background work. @defaultValue false */
  readonly emptyWorkload?: boolean
}

const KEYS: readonly string[] = ['errors', 'noResult', 'emptyWorkload'] satisfies (keyof Allow)[]

/** True if the scenario allows this failure of this operation. */
export function isAllowed(allow: Allow | undefined, operation: string, detail: string): boolean {
  // `search`, unlike `test`, keeps no state between calls when the pattern has the `g` flag.
  return (allow?.errors ?? []).some(
    (each) => each.operation === operation && detail.search(each.error) >= 0,
  )
}

/** Rejects an `allow` option that could never match. @throws HF_CONFIG_INVALID (effect none) */
export function validateAllow(system: System, options: SimulateOptions): void {
  const { allow = {}, older, services = {} } = options
  const { errors = [], noResult = [] } = allow
  const key = Object.keys(allow).find((each) => !KEYS.includes(each))
  if (key !== undefined) throw invalid(`has no option '${key}'`, `Use ${KEYS.join(', ')}.`)
  if (!errors.every(({ error }) => error instanceof RegExp))
    throw invalid('has an entry in `errors` without a pattern', 'Set `error` to a RegExp.')
  const operations = [...operationsOf(system), ...(older ? operationsOf(older) : [])]
  const hosts = [...system.services, ...system.foreign].map(({ name }) => name)
  const prefixes = [...hosts, ...Object.keys(services)].map((name) => `${name} `)
  for (const name of [...errors.map(({ operation }) => operation), ...noResult]) {
    if (operations.includes(name) || prefixes.some((each) => name.startsWith(each))) continue
    const known = [...new Set(operations), "'SERVICE METHOD /path'"].join(', ')
    throw invalid(`names the unknown operation '${name}'`, `Use one of: ${known}.`)
  }
}

function invalid(problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', { detail: `\`allow\` ${problem}`, fix })
}
