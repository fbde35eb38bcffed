/**
 * Finds the one statement that produced the data which the check rejected.
 */
import { EPOCH_MS } from '../../kernel/process.ts'
import {
  at,
  createCounter,
  type Evidence,
  type Finding,
  instanceOf,
  isAccepted,
  lookAt,
  ownerOf,
  quote,
  siteOf,
} from './evidence.ts'
import type { Call, History, Statement } from './history.ts'

/** Matches a value such as a status. Numbers, times and generated IDs differ between any two runs. */
const WORD = /^[a-z][a-z _-]*$/i

const YEAR_MS = 365 * 86_400_000

/** Finds a write that stored another word than in the passing run, such as another status. */
export function findDifferentValue(evidence: Evidence): Finding | undefined {
  const { failing, passing, without, isComplete, isChecked } = evidence
  if (passing === undefined || without !== 'the last fault' || !isComplete) return undefined
  const [count, expected] = [
    createCounter(failing.changes, instanceOf),
    createCounter(passing.changes, instanceOf),
  ]
  const missing = Map.groupBy(
    passing.changes.filter((each) => count(each) === 0),
    siteOf,
  )
  for (const write of failing.changes.filter((each) => isChecked(each) && expected(each) === 0))
    for (const { values } of missing.get(siteOf(write)) ?? []) {
      const [index = 0, ...others] = [...values.keys()].filter(
        (each) => values[each] !== write.values[each],
      )
      const [stored = '', usual = ''] = [write.values[index], values[index]]
      if (others.length > 0 || values.length < 2 || !WORD.test(stored) || !WORD.test(usual))
        continue
      return lookAt(
        `${ownerOf(write)}: ${quote(write)} stored '${stored}' where the passing run stores '${usual}'`,
        write,
      )
    }
  return undefined
}

const isTime = (value: string): boolean =>
  Math.abs((/^\d{4}-\d\d-\d\d[T ]/.test(value) ? Date.parse(value) : Number(value)) - EPOCH_MS) <
  YEAR_MS

/** Finds the only write that stored the time of a clock which a fault had moved. */
export function findStoredClock({ failing, faults, isChecked }: Evidence): Finding | undefined {
  const moved = faults.flatMap((fault) => /^clock-(?:skew|jump):([^#]+)/.exec(fault)?.[1] ?? [])
  // A time that was only passed on has been stored before.
  const isSource = (write: Statement): boolean =>
    write.values.some(
      (value) =>
        isTime(value) && failing.statements.find(({ values }) => values.includes(value)) === write,
    )
  const own = failing.changes.filter(
    (each) => isChecked(each) && moved.includes(each.process.replace(/#\d+$/, '')),
  )
  const [write, ...others] = listSites(own.filter(isSource))
  if (write === undefined || others.length > 0 || moved.length < faults.length) return undefined
  return lookAt(
    `${ownerOf(write)}: ${quote(write)} stored a time from the clock that the fault had moved`,
    write,
  )
}

/** Finds the change after which an `always` invariant stopped holding, if there was only one. */
export function findBreakingChange(evidence: Evidence): Finding | undefined {
  const { failing, passedAtUs, isCheckKnown, isChecked, isCheckedCall } = evidence
  if (passedAtUs === undefined || !isCheckKnown) return undefined
  const writes = failing.changes.filter(
    (each) => isChecked(each) && each.committedAtUs > passedAtUs,
  )
  const calls = failing.calls.filter(
    (each) =>
      isCheckedCall(each) &&
      each.deliveries.some(({ endUs, success }) => success !== undefined && endUs > passedAtUs),
  )
  const [write, call] = [writes.at(-1), calls.at(-1)]
  const missed = findMissedUpdate(evidence, call ?? write)
  if (missed !== undefined)
    return lookAt(
      `${ownerOf(missed)}: ${quote(missed)} changed no rows, and the work went on until it broke the invariant`,
      missed,
    )
  if (call !== undefined)
    return write === undefined && calls.every(({ request }) => request === call.request)
      ? lookAt(
          `the edge ${call.edge}: the invariant held until ${call.callee} accepted ${call.request}${at(call)}${describeEarlierCopy(failing, call)}`,
          call,
        )
      : undefined
  if (write === undefined || writes.some((each) => ownerOf(each) !== ownerOf(write)))
    return undefined
  const statements = listSites(writes)
  return lookAt(
    `${ownerOf(write)}: the invariant held until it committed ${statements.map(quote).join(' and ')}`,
    ...statements,
  )
}

function describeEarlierCopy({ calls }: History, call: Call): string {
  const isCopy = (each: Call): boolean =>
    each.edge === call.edge && each.request === call.request && each.body === call.body
  return calls.some((each) => isCopy(each) && each.key !== call.key && isAccepted(each))
    ? '. It had already accepted the same request under another idempotency key'
    : ''
}

/** Finds an update that matched nothing, in an earlier handler of the same request. */
function findMissedUpdate(
  { failing, isChecked }: Evidence,
  last: Statement | Call | undefined,
): Statement | undefined {
  const count = createCounter(failing.changes, instanceOf)
  return failing.statements.findLast(
    (each) =>
      each.traceId !== undefined &&
      each.traceId === last?.traceId &&
      each.operation !== last.operation &&
      isChecked(each) &&
      /^\s*update\b/i.test(each.text) &&
      each.committedAtUs < Infinity &&
      count(each) === 0,
  )
}

/** Finds the query that made the difference, if both runs committed the same changes. */
export function findDifferentRead(evidence: Evidence): Finding | undefined {
  const { failing, passing, isComplete, isCheckKnown } = evidence
  if (passing === undefined || !isComplete || !isCheckKnown) return undefined
  const [read, ...others] = listSites(listQueries(evidence))
  if (read === undefined || others.length > 0 || !hasSameChanges(evidence)) return undefined
  const results = new Set(
    passing.statements.filter((each) => siteOf(each) === siteOf(read)).map(({ result }) => result),
  )
  const differs = failing.statements.some(
    (each) => siteOf(each) === siteOf(read) && !results.has(each.result),
  )
  return differs
    ? lookAt(
        `${ownerOf(read)}: both runs made the same changes, but ${quote(read)} returned different rows`,
        read,
      )
    : undefined
}

/** Finds the only statement that changed the checked tables, or the only one that the passing run lacks. */
export function findOnlyWrite(evidence: Evidence): Finding | undefined {
  const { failing, passing, without, isCheckKnown, isChecked, isCheckedCall } = evidence
  if (!isCheckKnown || failing.calls.some(isCheckedCall)) return undefined
  const writes = failing.changes.filter(isChecked)
  const usual = new Set(passing?.changes.map(siteOf))
  const [unusual, ...more] =
    without === 'the last fault' ? listSites(writes.filter((each) => !usual.has(siteOf(each)))) : []
  if (unusual !== undefined && more.every((each) => ownerOf(each) === ownerOf(unusual)))
    return lookAt(
      `${ownerOf(unusual)}: ${quote(unusual)} changed the data that the check reads, and does not run in the passing run`,
      unusual,
    )
  const [write] = writes
  if (write === undefined || writes.some(({ text }) => text !== write.text)) return undefined
  if (without === 'the last fault' && hasSameChanges(evidence)) return undefined
  // The check may compare the tables with what a query returned, and then the query may be wrong.
  const isOverwritten = without === 'overlapping clients' && /\bupdate\b/i.test(write.text)
  if (!isOverwritten && listQueries(evidence).length > 0) return undefined
  return lookAt(
    `${quote(write)}: no other statement changed the tables that the check reads`,
    write.location,
  )
}

/** True if the passing run made the same changes to the checked tables, in any order. */
function hasSameChanges({ failing, passing, isChecked }: Evidence): boolean {
  const describe = ({ changes }: History): string =>
    changes.filter(isChecked).map(instanceOf).toSorted().join()
  return passing !== undefined && describe(failing) === describe(passing)
}

/** Lists the reads of checked tables by handlers that changed nothing. */
function listQueries({ failing, isChecked }: Evidence): readonly Statement[] {
  const writers = new Set(failing.statements.filter(({ writes }) => writes.length > 0).map(ownerOf))
  return failing.statements.filter(
    (each) =>
      !writers.has(ownerOf(each)) &&
      each.reads.length > 0 &&
      isChecked({ ...each, writes: each.reads }),
  )
}

function listSites(statements: readonly Statement[]): readonly Statement[] {
  return [...new Map(statements.map((each) => [siteOf(each), each])).values()]
}

const isFailed = ({ result }: Statement): boolean => result.startsWith('failed: ')

/** Finds a statement that PostgreSQL rejected in this run only. */
export function findFailedStatement({ failing, passing }: Evidence): Finding | undefined {
  const usual = new Set(passing?.statements.filter(isFailed).map(siteOf))
  const statement = failing.statements.findLast(
    (each) => isFailed(each) && !usual.has(siteOf(each)) && !each.result.includes('is aborted'),
  )
  return (
    statement && lookAt(`${ownerOf(statement)}: ${quote(statement)} ${statement.result}`, statement)
  )
}
