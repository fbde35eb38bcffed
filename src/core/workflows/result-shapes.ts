/**
 * Keeps a release from receiving a saved result of another shape, if the result has no schema.
 *
 * The saved result is compared with the text of the code, both with the function that produces it and with the
 * workflow's function. When a run first receives the result, its entry records the findings as short hashes. A later
 * release does not fit the run if the findings have changed in one of these ways:
 *
 *   1. The step visibly returns other fields or types than the result has.
 *   2. The step's query no longer selects a field of the result.
 *   3. The workflow's function reads a field that the result lacks and that it did not read before. That also happens
 *      with an optional field, so it counts only if the function has stopped reading another field, if the step's
 *      query has changed and selects it, or if the result has no object there.
 *
 * Invariants:
 *   unchanged-steps-always-fit: Only a finding that differs from the recorded ones counts, and no finding depends on
 *     formatting, comments or the names of variables. A text that is misread is misread in the same way each time.
 *   unrecorded-results-fit: A result without a record fits, and gets one. The exception is `undefined`.
 *
 * A hash of the step's text was rejected. It changes with each build and each edit, but not with a helper.
 */
import { hash } from 'node:crypto'
import { types } from 'node:util'
import { findReturnedShapes, type Shape } from '../base/source/returned-shapes.ts'
import { findSelectedNames } from '../base/source/selected-names.ts'
import { type Token, tokenize } from '../base/source/tokens.ts'
import { isPlainObject } from '../model/serialization/shape.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { isFromOperator } from './received-values.ts'
import type { ReceivedRecord } from './states.ts'
import type { Request } from './requests.ts'
import { findResultReads, type ReadsByStep, type ResultReads } from './result-reads.ts'
import { workflowValues } from './values.ts'

/** A saved result that no schema describes. */
export interface UnparsedResult {
  readonly workflow: Workflow
  readonly request: Request
  readonly text: string
  readonly value: unknown
}

/** What the text of a step's function says about its result. */
interface Producer {
  readonly shapes: readonly Shape[]
  readonly selected: ReadonlySet<string>
  /** True if the text says nothing. */
  readonly isOpaque: boolean
}

/** How a result compares with the code of one release. */
interface Findings {
  /** The ways in which it differs from what the step returns. Each completes "its saved result". */
  readonly conflicts: readonly string[]
  /** Its fields that the step selects. */
  readonly selected: readonly string[]
  /** Stands for all names that the step selects, if there are any. */
  readonly query: readonly string[]
  /** The paths that the function reads, and that the result has. */
  readonly present: readonly string[]
  /** Those that it lacks, and those that lead through something other than an object. */
  readonly absent: readonly string[]
  readonly impossible: readonly string[]
}

/** The key in a `ReceivedRecord`. Its value is a hash of the result, followed by those of the findings. */
const KEY = 'shape'

const KINDS = ['conflicts', 'selected', 'query', 'present', 'absent', 'impossible'] as const

/** Each hash begins with the letter of its kind. */
const LETTERS = {
  conflicts: 'c',
  selected: 's',
  query: 'q',
  present: 'p',
  absent: 'a',
  impossible: 'a',
} as const
const HASH_CHARS = 4
const HASHES = /.{5}/g

/** The results of `lookUp`. An array has the first that one of its items has, because it may be a tuple. */
const PRESENCES = ['present', 'unknown', 'absent', 'impossible'] as const

/** The items of an array that are compared. */
const ITEMS_MAX = 10

/** The texts of functions that are cached. Only code that is generated at run time can exceed this. */
const SOURCES_MAX = 10_000

const producerOf = cachedBySource((tokens): Producer => {
  const [shapes, selected] = [findReturnedShapes(tokens), findSelectedNames(tokens)]
  const isOpaque = selected.size === 0 && shapes.every(({ type }) => type === 'unknown')
  return { shapes, selected, isOpaque }
})

const readsOf = cachedBySource(findResultReads)

/** Saves the lookup by the text, which is long for the function of a workflow. */
const readsByWorkflow = new WeakMap<Workflow, ReadsByStep>()

/** Returns the entry's record, which is the given one unless the result is new. @throws HF_WORKFLOW_INVALID */
export function checkShape(
  result: UnparsedResult,
  record: ReceivedRecord | undefined,
): ReceivedRecord | undefined {
  const { workflow, request, text } = result
  const reads = readsByWorkflow.getOrInsertComputed(workflow, readsOfRun)(request.name)
  // A compensation receives the result too.
  const isUsed = reads?.isUsed !== false || ('work' in request && request.compensate !== undefined)
  const producer = producerOf(functionOf(request))
  if (!isUsed && producer.isOpaque) return record
  if (text === '') {
    if (isUsed && alwaysReturnsObject(request, producer))
      throw misfit(request, 'is undefined, but the step now returns an object')
    return record
  }
  const resultHash = toHash('r', text)
  const recorded = record?.[KEY]
  if (!recorded?.startsWith(resultHash)) {
    if (isUsed && isFromOperator(record)) assertGivenShape(result, producer)
    return { ...record, [KEY]: resultHash + hashFindings(result, producer, reads) }
  }
  if (!isUsed) return record
  const findings = compare(result, producer, reads)
  const change = findChange(findings, new Set(recorded.match(HASHES)), producer)
  if (change !== undefined) throw misfit(request, change)
  return record
}

/** An operator's result has not come from the step, so any difference from what that visibly returns counts. */
function assertGivenShape({ request, value }: UnparsedResult, { shapes }: Producer): void {
  const [conflict] = findConflicts(value, shapes, '')
  if (conflict !== undefined)
    throw workflowValues.invalidValue(
      `the operator's result ${conflict}. Replace it with \`--correct ${request.name} --result JSON\``,
    )
}

function isChildJob(request: Request): boolean {
  return request.kind === 'child' && request.workflow === undefined
}

function misfit(request: Request, change: string): Error {
  const [owner, anything] = isChildJob(request) ? ['job', 'z.any()'] : ['step', 'unchecked()']
  return workflowValues.invalidValue(
    `its saved result ${change}. Give the ${owner} a \`result\` schema that converts it. ` +
      `If the code handles it as it is, write \`result: ${anything}\``,
  )
}

function readsOfRun({ run }: Workflow): ReadsByStep {
  return readsOf(run)
}

/** Such a step cannot have returned `undefined`. That result is too common to get a record, and needs none. */
function alwaysReturnsObject(request: Request, { shapes }: Producer): boolean {
  // A job without a schema drops its result.
  return !isChildJob(request) && shapes.every(({ type }) => type === 'object')
}

function hashFindings(
  result: UnparsedResult,
  producer: Producer,
  reads: ResultReads | undefined,
): string {
  // Most steps only call a helper, and this runs for each of them.
  if (producer.isOpaque && (reads === undefined || reads.paths.size === 0)) return ''
  const findings = compare(result, producer, reads)
  return KINDS.flatMap((kind) => findings[kind].map((each) => toHash(LETTERS[kind], each))).join('')
}

function findChange(
  findings: Findings,
  recorded: ReadonlySet<string>,
  producer: Producer,
): string | undefined {
  const added = (kind: keyof Findings): readonly string[] =>
    findings[kind].filter((each) => !recorded.has(toHash(LETTERS[kind], each)))
  const hasLost = (kind: keyof Findings): boolean => {
    const current = new Set(findings[kind].map((each) => toHash(LETTERS[kind], each)))
    return recorded.values().some((each) => each.startsWith(LETTERS[kind]) && !current.has(each))
  }
  const isSelected = (path: string): boolean =>
    added('query').length > 0 && producer.selected.has(path.slice(path.lastIndexOf('.') + 1))
  const [conflict] = added('conflicts')
  if (conflict !== undefined) return conflict
  const missing =
    added('impossible')[0] ?? added('absent').find((path) => hasLost('present') || isSelected(path))
  if (missing !== undefined) return `lacks \`${missing}\`, which the function now reads`
  // A query that has moved to a helper says nothing.
  const isDeselected = findings.query.length > 0 && hasLost('selected')
  return isDeselected ? 'has a field that the step no longer selects' : undefined
}

function compare(
  { text, value }: UnparsedResult,
  { shapes, selected }: Producer,
  reads: ResultReads | undefined,
): Findings {
  const paths = Map.groupBy(reads?.paths ?? [], (path) => lookUp(value, path.split('.')))
  return {
    conflicts: findConflicts(value, shapes, ''),
    selected: [...selected].filter((name) => text.includes(`"${name}":`)),
    query: selected.size > 0 ? [[...selected].toSorted().join()] : [],
    present: paths.get('present') ?? [],
    absent: paths.get('absent') ?? [],
    impossible: paths.get('impossible') ?? [],
  }
}

/** Says whether a value has the last field of a path. It is `unknown` if the value ends before that. */
function lookUp(value: unknown, path: readonly string[]): (typeof PRESENCES)[number] {
  const [field, ...rest] = path
  if (field === undefined) return 'present'
  // These often stand for a missing object.
  if (value === null || value === undefined || value === false) return 'unknown'
  if (field in Object(value)) return lookUp(Reflect.get(Object(value), field), rest)
  if (Array.isArray(value)) {
    const found = value.slice(0, ITEMS_MAX).map((item) => lookUp(item, path))
    return PRESENCES.find((each) => found.includes(each)) ?? 'unknown'
  }
  if (rest.length > 0) return 'unknown'
  return isPlainObject(value) ? 'absent' : 'impossible'
}

/** Returns the differences between a value and the closest of its possible shapes. */
function findConflicts(value: unknown, shapes: readonly Shape[], path: string): readonly string[] {
  const type = typeOf(value)
  const hasUnknown = shapes.some((shape) => shape.type === 'unknown')
  // The value may come from the unknown branch, unless it has a field of a visible one.
  const isRelated = ({ fields }: Shape): boolean =>
    !hasUnknown || fields?.keys().some((field) => Object.hasOwn(Object(value), field)) === true
  const alike = shapes.filter((shape) => shape.type === type && isRelated(shape))
  if (alike.length > 0) {
    const all = alike.map((shape) => findInnerConflicts(value, shape, path))
    return all.reduce((fewest, each) => (each.length < fewest.length ? each : fewest))
  }
  const other = shapes.find((shape) => shape.type !== 'undefined' && shape.type !== 'null')
  if (other === undefined || hasUnknown || value === null) return []
  return [
    `has the type ${type}${path && ` in \`${path}\``}, but the step now returns the type ${other.type}`,
  ]
}

function findInnerConflicts(value: unknown, shape: Shape, path: string): readonly string[] {
  const { fields = new Map<string, never>(), items = [], isExact = false } = shape
  if (Array.isArray(value))
    return [
      ...new Set(value.slice(0, ITEMS_MAX).flatMap((item) => findConflicts(item, items, path))),
    ]
  if (!isPlainObject(value)) return []
  const pathTo = (field: string): string => (path === '' ? field : `${path}.${field}`)
  const removed = isExact ? Object.keys(value).filter((field) => !fields.has(field)) : []
  return [
    ...[...fields].flatMap(([field, shapes]) =>
      Object.hasOwn(value, field)
        ? findConflicts(Reflect.get(value, field), shapes, pathTo(field))
        : `lacks \`${pathTo(field)}\`, which the step now returns`,
    ),
    // The keys can be data, so they are neither named nor recorded.
    ...(removed.length > 0
      ? [`has a field${path && ` in \`${path}\``} that the step no longer returns`]
      : []),
  ]
}

function typeOf(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  if (types.isDate(value)) return 'date'
  return typeof value === 'object' && !isPlainObject(value) ? 'Temporal' : typeof value
}

/** Returns the function that produces a step's result, if this process has it. */
function functionOf(request: Request): unknown {
  if ('work' in request) return request.work
  return 'job' in request ? (request.workflow ?? request.job).run : undefined
}

function toHash(letter: string, text: string): string {
  return letter + hash('sha256', text, 'base64url').slice(0, HASH_CHARS)
}

/** Caches by the text, because each replay creates the functions of its steps anew. */
function cachedBySource<T>(analyze: (tokens: readonly Token[]) => T): (code: unknown) => T {
  const cache = new Map<string, T>()
  const compute = (source: string): T => analyze(tokenize(source))
  return (code) => {
    if (cache.size > SOURCES_MAX) cache.clear()
    const source = typeof code === 'function' ? Function.prototype.toString.call(code) : ''
    return cache.getOrInsertComputed(source, compute)
  }
}
