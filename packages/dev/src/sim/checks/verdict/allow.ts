/**
 * The `allow` option of a scenario: failures that are intended and must not be reported.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import { handlerOf, listHandlers } from '../operations.ts'

/** A handler failure that is intended. */
export interface AllowedError {
  /**
   * The operation, as the violation names it: `orders.place` for a command or query,
   * `inventory<orders.placed` for a subscription, `orders@expire` for a schedule,
   * `orders#remind` for a job, `orders:checkout/reserve` for the functions of a workflow's step,
   * `shop POST /orders/:id` for an unmodified program.
   */
  readonly operation: string
  /** Tested against the violation's `detail`, for example `/^RangeError: over the limit/`. */
  readonly error: RegExp
}

/**
 * Exceptions to the checks that every simulation makes. In a sweep, an entry hides a difference, and skips no run.
 *
 * @example
 * const allow: Allow = { errors: [{ operation: 'shipping<orders.paid', error: /no address yet/ }] }
 */
export interface Allow {
  /** Handler failures that are not violations. @defaultValue none */
  readonly errors?: readonly AllowedError[]
  /**
   * Operations that are exempt from the `no-result` check, which requires each operation of the
   * workload to return a success or a business error in at least one seed. Use the names that
   * appear in `SimulationResult.outcomes`.
   *
   * @defaultValue none
   */
  readonly noResult?: readonly string[]
  /**
   * Allows the workload to send no requests, for programs that only do background work.
   *
   * @defaultValue false
   */
  readonly emptyWorkload?: boolean
  /**
   * Workflow steps, such as `orders:checkout/ship`, whose declared business errors cannot occur at that
   * point and are therefore not forced. A workflow that gets stuck on a real one is still reported.
   *
   * @defaultValue none
   */
  readonly neverRefused?: readonly string[]
  /**
   * Differences that are accepted in the race of two requests, and nowhere else. An entry names the requests, and then
   * a table, a column, a call or `responses`, as in `'POST /cancel and POST /pay: shop.orders.paid_with'`.
   *
   * @defaultValue none
   */
  readonly races?: readonly string[]
  /**
   * Calls that are best effort, so that they may be lost, repeated or left in place. Name a vendor, as in
   * `'mail.example'`, or one of its calls, as in `'mail.example POST /send'` or `'mailer.send'`.
   *
   * @defaultValue none
   */
  readonly calls?: readonly string[]
  /**
   * Tables, columns and calls, named as in `data` and `calls`, in which a request or a workflow that has
   * failed may leave something behind. They are still compared after every other disturbance.
   *
   * @defaultValue none
   */
  readonly leftovers?: readonly string[]
  /**
   * Tables and columns that no comparison looks at, as `database.table` or `database.table.column`.
   *
   * @defaultValue none
   */
  readonly data?: readonly string[]
}

/** The options of a simulation that say which handlers exist, and which of their failures are intended. */
export interface AllowOptions {
  readonly allow?: Allow
  readonly previousVersion?: System
}

const KEYS: readonly string[] = [
  'errors',
  'noResult',
  'emptyWorkload',
  'neverRefused',
  'races',
  'calls',
  'leftovers',
  'data',
] satisfies (keyof Allow)[]

/** Returns true if the scenario allows this failure of this operation. */
export function isAllowed(allow: Allow | undefined, operation: string, detail: string): boolean {
  // `search`, unlike `test`, keeps no state between calls when the pattern has the `g` flag.
  return (allow?.errors ?? []).some(
    (each) => each.operation === operation && detail.search(each.error) >= 0,
  )
}

/** Returns true if the scenario declares a call, or its vendor, as best effort. */
export function isCallAllowed(allow: Allow | undefined, call: string): boolean {
  // The parts of a method's name are separated by dots, but those of a host name belong together.
  const separator = call.includes(' ') ? ' ' : '.'
  return (allow?.calls ?? []).some((each) => (call + separator).startsWith(each + separator))
}

/** Returns `allow` as it applies to what failed work has left behind. */
export function withLeftovers({ data = [], calls = [], leftovers = [] }: Allow = {}): Allow {
  return { data: [...data, ...leftovers], calls: [...calls, ...leftovers] }
}

/** Names a difference together with the requests that have caused it, as an entry of `allow.races` does. */
export function nameDifference(operations: readonly string[], difference: string): string {
  return `${[...new Set(operations)].toSorted().join(' and ')}: ${difference}`
}

/** Returns `allow` as it applies to a race of these requests. */
export function withRace(allow: Allow = {}, operations: readonly string[]): Allow {
  const { data = [], calls = [], races = [] } = allow
  const prefix = nameDifference(operations, '')
  const own = races
    .filter((each) => each.startsWith(prefix))
    .map((each) => each.slice(prefix.length))
  return { data: [...data, ...own], calls: [...calls, ...own] }
}

/** Returns the line that tells the user how to allow a finding. */
export function formatAllowLine(names: {
  readonly [Option in keyof Allow]?: readonly string[]
}): string {
  const options = Object.entries(names)
    .filter(([, own]) => own.length > 0)
    .map(([option, own]) => `${option}: ['${[...new Set(own)].join("', '")}']`)
  return `If this is intended, add to the scenario: allow: { ${options.join(', ')} }`
}

/** Rejects an `allow` option that could never match. @throws HF_CONFIG_INVALID (effect none) */
export function validateAllow(
  system: System,
  options: AllowOptions & { readonly programs?: Readonly<Record<string, unknown>> },
): void {
  const { allow = {}, previousVersion, programs = {} } = options
  const { errors = [], noResult = [] } = allow
  const key = Object.keys(allow).find((each) => !KEYS.includes(each))
  if (key !== undefined) throw invalid(`has no option '${key}'`, `Use ${KEYS.join(', ')}.`)
  if (!errors.every(({ error }) => error instanceof RegExp))
    throw invalid('has an entry in `errors` without a pattern', 'Set `error` to a RegExp.')
  const race = allow.races?.find((each) => !each.includes(': '))
  if (race !== undefined)
    throw invalid(
      `names no difference in the race '${race}'`,
      "Copy the entry from the finding, as in 'POST /cancel and POST /pay: shop.orders.paid_with'.",
    )
  const workflows = system.services.flatMap(({ name, workflows: own }) =>
    own.map((each) => `${name}:${each.name}/`),
  )
  const step = allow.neverRefused?.find((each) => !workflows.some((name) => each.startsWith(name)))
  if (step !== undefined)
    throw invalid(
      `names the step '${step}' of an unknown workflow`,
      `Use one of: ${workflows.map((name) => `${name}STEP`).join(', ') || 'none'}.`,
    )
  const operations = [
    ...listHandlers(system),
    ...(previousVersion ? listHandlers(previousVersion) : []),
  ]
  const hosts = [...system.services, ...system.external].map(({ name }) => name)
  const prefixes = [...hosts, ...Object.keys(programs)].map((name) => `${name} `)
  for (const name of [...errors.map(({ operation }) => operation), ...noResult]) {
    if (operations.includes(handlerOf(name)) || prefixes.some((each) => name.startsWith(each)))
      continue
    const known = [...new Set(operations), "'SERVICE METHOD /path'"].join(', ')
    throw invalid(`names the unknown operation '${name}'`, `Use one of: ${known}.`)
  }
}

function invalid(problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', { detail: `\`allow\` ${problem}`, fix })
}
