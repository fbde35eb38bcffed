/**
 * A reconciliation declares that two owners hold the same records, and how to repair a difference.
 *
 * It reads and repairs only through edges, so it cannot bypass an owner's rules. It runs as a leader
 * of the service that declares it (ADR 0059).
 */
import { type Duration, durationMs } from '../../../core/base/time/duration.ts'
import type { CallerInput, Command } from '../../../calls/model/contract.ts'
import type { EdgeOperation } from '../../../calls/model/edge.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'
import type { AnyPrincipal } from '../../../core/model/principal.ts'
import { isRecordsQuery, type PagedRecords, type RecordsQuery } from './record-queries.ts'
import { findCallerLocation } from '../../../core/model/source-location.ts'

/** One side of a reconciliation: a `recordsQuery` on an edge, or `pagedRecords`. */
export type RecordSource = EdgeOperation<RecordsQuery> | PagedRecords

/** A key on which the two sides disagree, with the value that each side has for it. */
export type Difference = { readonly key: string } & (
  | { readonly kind: 'missing'; readonly expected: string; readonly actual: undefined }
  | { readonly kind: 'extra'; readonly expected: undefined; readonly actual: string }
  | { readonly kind: 'changed'; readonly expected: string; readonly actual: string }
)

/** A repair that `repairWith` has declared. */
export interface Repair {
  readonly command: EdgeOperation
  readonly input: (difference: Difference) => unknown
  readonly principal: AnyPrincipal | undefined
}

/** The options of a reconciliation. */
export interface ReconciliationOptions {
  /** The side that is right. */
  readonly expected: RecordSource
  /** The side that should agree with it. */
  readonly actual: RecordSource
  /** The pause between the end of one comparison and the start of the next, at least 1 second. */
  readonly every: Duration
  /**
   * The longest that a change normally takes to reach both sides, at least 1 second. A difference
   * is drift only if two comparisons that are this far apart find the same two values.
   */
  readonly grace: Duration
  /**
   * The commands that repair drift. The first that returns an input for a difference is called.
   *
   * @defaultValue none, so that drift is only reported
   */
  readonly repairs?: readonly Repair[]
  /**
   * Returns true for a difference that is legitimate however long it lasts, such as a payment whose
   * value shows that it awaits a review.
   *
   * @defaultValue none
   */
  readonly ignore?: (difference: Difference) => boolean
  /**
   * If more records than this have drifted, nothing is repaired. From 1 to 10,000.
   *
   * @defaultValue 1% of the records, but at least 10 and at most 1,000
   */
  readonly maxDrift?: number
  /** Reports which repairs would be called, and calls none. @defaultValue false */
  readonly dryRun?: boolean
  /** The limit of one comparison and its repairs, at most 24 hours. @defaultValue '1h' */
  readonly timeout?: Duration
}

/** A declared reconciliation. */
export interface Reconciliation {
  readonly name: string
  readonly expected: RecordSource
  readonly actual: RecordSource
  readonly everyMs: number
  readonly graceMs: number
  readonly timeout: Duration
  readonly repairs: readonly Repair[]
  readonly ignore: ((difference: Difference) => boolean) | undefined
  readonly maxDrift: number | undefined
  readonly isDryRun: boolean
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
}

/** The most differences that a comparison keeps, including those that are still in flight. */
export const DIFFERENCES_MAX = 10_000

const INTERVAL_MS_MIN = 1_000

/**
 * Declares a periodic comparison of two owners' records. Pass it in a service's `reconciliations`,
 * and list its edges in the service's `uses`. See docs/services/reconciliation.md.
 *
 * The sides exchange a count and a sum of hashes for each of 4,096 partitions, and list only the
 * partitions that differ, as in the anti-entropy protocol of Dynamo (DeCandia et al., 2007).
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is invalid, or an edge would respond from a cache or
 *   with a fallback.
 * @example
 * reconcile('sales', {
 *   expected: ordersEdge.paidRecords,
 *   actual: ledgerEdge.saleRecords,
 *   every: '10m',
 *   grace: '5m',
 *   repairs: [repairWith(ledgerEdge.correct, ({ key, expected }) => ({ orderId: key, expected }))],
 * })
 */
export function reconcile(name: string, options: ReconciliationOptions): Reconciliation {
  const where = `reconciliation '${name}'`
  assertKnownOptions(where, options, [
    'expected',
    'actual',
    'every',
    'grace',
    'repairs',
    'ignore',
    'maxDrift',
    'dryRun',
    'timeout',
  ])
  const { expected, actual, repairs = [], ignore, maxDrift, dryRun = false } = options
  const declared: Reconciliation = {
    name,
    expected,
    actual,
    everyMs: resolveInterval(where, 'every', options.every),
    graceMs: resolveInterval(where, 'grace', options.grace),
    timeout: options.timeout ?? '1h',
    repairs,
    ignore,
    maxDrift,
    isDryRun: dryRun,
    location: findCallerLocation(),
  }
  const problem = findShapeProblem(declared) ?? findEdgeProblem(declared)
  if (problem !== undefined) throw invalidDeclaration(where, problem)
  return declared
}

/**
 * Declares that `command` repairs the differences for which `input` returns a value.
 *
 * The data can change between the comparison and the call. Pass `difference.actual` to the command,
 * and let it refuse if the record no longer has that value.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID unless the command has `idempotencyKey: 'from-caller'`.
 */
export function repairWith<Op extends Command>(
  command: EdgeOperation<Op>,
  input: (difference: Difference) => CallerInput<NoInfer<Op>> | undefined,
  options: {
    /** The principal that the command runs for. @defaultValue none */
    readonly principal?: AnyPrincipal
  } = {},
): Repair {
  assertKnownOptions('repairWith', options, ['principal'])
  if (Object(command).operation?.kind !== 'command' || typeof input !== 'function')
    throw invalidDeclaration('repairWith', 'it takes a command of an edge and a function')
  const { name, idempotencyKey, compensates } = command.operation
  if (idempotencyKey === 'from-caller' && compensates === undefined)
    return { command, input, principal: options.principal }
  throw invalidDeclaration(
    'repairWith',
    `'${command.target}.${name}' must be a command with \`idempotencyKey: 'from-caller'\`. Without a key a repair could take effect twice, and with a key that is derived from the input it would be taken for a repeat of the original call and do nothing`,
  )
}

/** Returns the query through which a side is read. */
export function queryOfSource(source: RecordSource): EdgeOperation {
  return 'query' in source ? source.query : source
}

/** Returns true if `value` is a valid `maxDrift`. */
export function isDriftLimit(value: number): boolean {
  return Number.isInteger(value) && value >= 1 && value <= DIFFERENCES_MAX
}

/** Returns the operations that a reconciliation calls. */
export function listOperations({
  expected,
  actual,
  repairs,
}: Reconciliation): readonly EdgeOperation[] {
  const commands = repairs.map(({ command }) => command)
  return [...new Set([queryOfSource(expected), queryOfSource(actual), ...commands])]
}

function resolveInterval(where: string, option: string, value: Duration | undefined): number {
  if (value !== undefined && durationMs(value) >= INTERVAL_MS_MIN) return durationMs(value)
  throw invalidDeclaration(where, `\`${option}\` must be at least 1s, such as '5m'`)
}

function findShapeProblem(declared: Reconciliation): string | undefined {
  const { name, repairs, ignore, maxDrift, isDryRun } = declared
  if (!/^[\w-]{1,63}$/.test(name)) return "a name has 1 to 63 letters, digits, '_' or '-'"
  for (const side of ['expected', 'actual'] as const) {
    if (isRecordsQuery(declared[side]) || 'query' in Object(declared[side])) continue
    return `\`${side}\` must be a query of an edge that was declared with recordsQuery(), or the result of pagedRecords()`
  }
  if (!Array.isArray(repairs) || !repairs.every((each) => 'command' in Object(each)))
    return '`repairs` must be an array of the results of repairWith()'
  if (ignore !== undefined && typeof ignore !== 'function') return '`ignore` must be a function'
  if (typeof isDryRun !== 'boolean') return '`dryRun` must be true or false'
  if (maxDrift === undefined || isDriftLimit(maxDrift)) return undefined
  return `maxDrift is ${maxDrift}, but must be a number of records from 1 to ${DIFFERENCES_MAX}`
}

function findEdgeProblem(declared: Reconciliation): string | undefined {
  if (declared.expected === declared.actual) return '`expected` and `actual` are the same'
  const degraded = listOperations(declared).find(
    ({ policy }) => policy.cache !== undefined || policy.fallback !== undefined,
  )
  if (degraded === undefined) return undefined
  return `'${degraded.target}.${degraded.operation.name}' has a cache or a fallback, whose responses would be taken for the owner's. Use an edge without them`
}
