/**
 * The `allow` option of a scenario: failures that are intended and must not be reported.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import type { Allow, SimulateOptions } from '../../run/options.ts'
import { listDeclaredSteps } from '../saga-steps.ts'
import { listHandlers } from '../operations.ts'

const KEYS: readonly string[] = [
  'errors',
  'noResult',
  'emptyWorkload',
  'neverRefused',
] satisfies (keyof Allow)[]

/** Returns true if the scenario allows this failure of this operation. */
export function isAllowed(allow: Allow | undefined, operation: string, detail: string): boolean {
  // `search`, unlike `test`, keeps no state between calls when the pattern has the `g` flag.
  return (allow?.errors ?? []).some(
    (each) => each.operation === operation && detail.search(each.error) >= 0,
  )
}

/** Rejects an `allow` option that could never match. @throws HF_CONFIG_INVALID (effect none) */
export function validateAllow(
  system: System,
  options: Pick<SimulateOptions, 'allow' | 'previousVersion' | 'programs'>,
): void {
  const { allow = {}, previousVersion, programs = {} } = options
  const { errors = [], noResult = [] } = allow
  const key = Object.keys(allow).find((each) => !KEYS.includes(each))
  if (key !== undefined) throw invalid(`has no option '${key}'`, `Use ${KEYS.join(', ')}.`)
  if (!errors.every(({ error }) => error instanceof RegExp))
    throw invalid('has an entry in `errors` without a pattern', 'Set `error` to a RegExp.')
  const calls = listDeclaredSteps(system)
    .filter(({ step }) => step.kind === 'call')
    .map(({ name }) => name)
  const step = allow.neverRefused?.find((each) => !calls.includes(each))
  if (step !== undefined)
    throw invalid(
      `names the unknown saga call '${step}'`,
      `The calls are: ${calls.join(', ') || 'none'}.`,
    )
  const operations = [
    ...listHandlers(system),
    ...(previousVersion ? listHandlers(previousVersion) : []),
  ]
  const hosts = [...system.services, ...system.external].map(({ name }) => name)
  const prefixes = [...hosts, ...Object.keys(programs)].map((name) => `${name} `)
  for (const name of [...errors.map(({ operation }) => operation), ...noResult]) {
    if (operations.includes(name) || prefixes.some((each) => name.startsWith(each))) continue
    const known = [...new Set(operations), "'SERVICE METHOD /path'"].join(', ')
    throw invalid(`names the unknown operation '${name}'`, `Use one of: ${known}.`)
  }
}

function invalid(problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', { detail: `\`allow\` ${problem}`, fix })
}
