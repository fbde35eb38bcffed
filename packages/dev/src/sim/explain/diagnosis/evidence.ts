/**
 * The evidence from which a failure is explained, and the wording that all findings share.
 *
 * Invariants:
 *   findings-state-only-facts: A finding states only what happened in the two runs. The reader decides whether it is a
 *     bug.
 *   findings-distinguish-the-failing-run: A finding concerns data that the failed check read, and does not also apply
 *     to the passing run.
 */
import type { Violation } from '../../checks/violation.ts'
import type { TraceStep } from '../../kernel/trace.ts'
import type { PassingRun } from '../shrink/trial-runner.ts'
import { type Call, type History, readHistory, type Statement, toService } from './history.ts'

/** A failing run, and the nearest passing run if there is one. */
export interface Evidence {
  readonly failing: History
  readonly passing: History | undefined
  /** What the passing run lacks. */
  readonly without: PassingRun['without'] | undefined
  /** The faults that the failure needs. */
  readonly faults: readonly string[]
  /** False if the run ended at the violation, so that work which is missing may only be late. */
  readonly isComplete: boolean
  /** True if it is known which tables or stubs the check read. Otherwise everything counts as read. */
  readonly isCheckKnown: boolean
  /** When the check last passed, if it runs after every commit. */
  readonly passedAtUs: number | undefined
  /** True if the check read a table that this statement writes. */
  readonly isChecked: (statement: Statement) => boolean
  /** True if the check read the state of the stub that this call went to. */
  readonly isCheckedCall: (call: Call) => boolean
}

/** A difference that matters. */
export interface Finding {
  /** The sentence for the report. */
  readonly text: string
  /** The operations, edges and source lines that it names. */
  readonly places: readonly string[]
}

/** Returns a finding if the evidence shows one kind of cause. */
export type Rule = (evidence: Evidence) => Finding | undefined

/** The maximum length of a statement in a finding. */
const STATEMENT_CHARS_MAX = 60

/** Collects the evidence for the violation with which `steps` end. */
export function collectEvidence(
  { kind }: Pick<Violation, 'kind'>,
  steps: readonly TraceStep[],
  passing:
    | { readonly steps: readonly TraceStep[]; readonly without: PassingRun['without'] }
    | undefined,
): Evidence {
  const failing = readHistory(steps)
  const other = passing && readHistory(passing.steps)
  const { passedAtUs, readsStubs = false } = steps.find((step) => step.kind === 'check')?.info ?? {}
  const reads = steps
    .filter((step) => step.kind === 'read')
    .map(({ source, detail }) => ({ database: toService(source), words: listWords(detail) }))
  const isRead = ({ database, writes }: Statement): boolean =>
    reads.some(
      (read) => read.database === database && writes.some((table) => read.words.has(table)),
    )
  const all = [...failing.statements, ...(other?.statements ?? [])]
  // A check that reads through views names none of the tables.
  const isCheckKnown = all.some(isRead) || (readsStubs && reads.length === 0)
  const withDatabase = new Set(
    steps.filter((step) => step.kind === 'sql').map(({ source }) => toService(source)),
  )
  return {
    failing,
    passing: other,
    without: passing?.without,
    faults: steps.filter((step) => step.kind === 'fault').map(({ detail }) => detail),
    isComplete:
      kind === 'finally' || kind === 'eventually' || kind === 'liveness' || kind === 'comparison',
    isCheckKnown,
    passedAtUs: kind === 'always' ? (passedAtUs ?? 0) : undefined,
    isChecked: (statement) => (isCheckKnown ? isRead(statement) : statement.writes.length > 0),
    isCheckedCall: ({ callee, request }) =>
      (readsStubs || !isCheckKnown) &&
      !withDatabase.has(callee) &&
      !/^(?:GET|HEAD|OPTIONS) /.test(request),
  }
}

/** Returns the words of a statement in lowercase. */
export function listWords(text: string): ReadonlySet<string> {
  return new Set(text.toLowerCase().match(/\w+/g))
}

/** Identifies a statement by where it is in the code. */
export function siteOf({ database, operation, text }: Statement): string {
  return `${database} ${operation} ${text}`
}

/** Identifies a statement by where it is in the code, and by its values. */
export function instanceOf(statement: Statement): string {
  return `${siteOf(statement)} ${JSON.stringify(statement.values)}`
}

/** Returns a function that counts the items which have the same key as its argument. */
export function createCounter<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): (item: Item) => number {
  const groups = Map.groupBy(items, keyOf)
  return (item) => groups.get(keyOf(item))?.length ?? 0
}

/** True if two statements may concern the same rows, as far as their parameters show. */
export function mayShareRows(one: Statement, other: Statement): boolean {
  if (one.database !== other.database) return false
  if (one.values.length === 0 || other.values.length === 0) return true
  const values = new Set(one.values.flatMap(splitArray))
  return other.values.flatMap(splitArray).some((each) => values.has(each))
}

function splitArray(value: string): readonly string[] {
  return /^\{[^:]*\}$/.test(value) ? value.split(/[{}",]+/).filter((each) => each !== '') : [value]
}

/** Quotes the start of a statement, with its source line if that is known. */
export function quote({ text, location, stream, writes }: Statement): string {
  if (stream !== undefined)
    return `${writes.length > 0 ? 'an append to' : 'a read of'} stream ${stream}`
  const line = text.replaceAll(/\s+/g, ' ').trim()
  const start =
    line.length > STATEMENT_CHARS_MAX ? `${line.slice(0, STATEMENT_CHARS_MAX).trimEnd()}…` : line
  return `\`${start}\`${at({ location })}`
}

/** Returns a source line in parentheses, or nothing if it is not known. */
export function at({ location }: Pick<Statement, 'location'>): string {
  return location === undefined ? '' : ` (${location})`
}

/** Returns the handler that sent a statement, or else its program. */
export function ownerOf({ operation, process }: Statement): string {
  return operation ?? toService(process.replace(/#\d+$/, ''))
}

/** Creates a finding that starts with `Look at`, and lists what it names. */
export function lookAt(
  text: string,
  ...named: readonly (Statement | Call | string | undefined)[]
): Finding {
  const places = named.flatMap((each) => {
    if (typeof each !== 'object') return [each]
    return ['edge' in each ? each.edge : ownerOf(each), each.location]
  })
  return {
    text: `Look at ${text}.`,
    places: [...new Set(places.filter((each) => each !== undefined))],
  }
}

/** Returns `once`, `twice` or `3 times`. */
export function times(count: number): string {
  return ['never', 'once', 'twice'][count] ?? `${count} times`
}

/** True if the callee responded with success, and the request may have had an effect. */
export function isAccepted({ deliveries }: Call): boolean {
  return deliveries.some(({ success, changedNothing }) => success !== undefined && !changedNothing)
}
