/**
 * Heuristics that suggest where a failing run went wrong: which edge, process or database, and what
 * happened there.
 *
 * The shrunk run fails and an almost identical run passes, so the cause is likely to be in the
 * difference: a request that wrote once more, a transaction that wrote after a stale read, or a
 * fault from which the system did not recover.
 *
 * Invariants:
 *   B1. The diagnosis describes only what happened in the shrunk run. The reader decides whether it
 *       is a bug.
 *   B2. Behavior that also occurs in healthy runs is reported only if there is a passing run to
 *       compare with.
 */
import {
  describeKeys,
  keysOf,
  findRepeatedWrite,
  hasDatabase,
  findNoOpWrite,
  isHarmful,
  findLastWriteBefore,
  describeLastRequest,
  describeLastWrite,
  describeStaleRead,
  findRace,
  type RepeatedRequest,
  findRepeatedRequests,
  requestOf,
  findSlowStatement,
  findInterruptedStatement,
  findIgnoredUnknownOutcome,
  wasResponseLost,
} from './trace-queries.ts'
import { edgeOf } from './attribution.ts'
import { kindOf, parseFaultTargets } from '../../kernel/faults/coverage.ts'
import { findReorderings } from './reordering.ts'
import type { ShrinkResult } from '../shrink/shrink.ts'
import type { TraceStep } from '../../kernel/trace.ts'

/** A failing run and the closest passing run. */
interface Evidence {
  readonly shrunk: ShrinkResult
  readonly steps: readonly TraceStep[]
  /** The steps of the closest passing run, or an empty list if there is none. */
  readonly passing: readonly TraceStep[]
  /** The last fault that the failure needs, if it needs any. */
  readonly fault: string | undefined
}

type Heuristic = (evidence: Evidence) => string | undefined

/** The heuristics that need a passing run for comparison, most reliable first (B2). */
const COMPARATIVE_HEURISTICS: readonly Heuristic[] = [
  explainRace,
  explainReordering,
  explainIgnoredOutcome,
  explainNoOpWrite,
]

/** The heuristics to use when no other one applies. */
const FALLBACK_HEURISTICS: readonly Heuristic[] = [
  explainLastFault,
  explainChangedKey,
  explainLastWrite,
]

/** Returns the line of the failure summary that says where to look. */
export function diagnose(shrunk: ShrinkResult): string {
  const steps = shrunk.result.steps ?? []
  const passing = shrunk.passing?.steps ?? []
  const evidence = { shrunk, steps, passing, fault: shrunk.faults.at(-1) }
  const comparative = shrunk.passing === undefined ? [] : COMPARATIVE_HEURISTICS
  for (const heuristic of [explainRepeatedRequest, ...comparative, ...FALLBACK_HEURISTICS]) {
    const diagnosis = heuristic(evidence)
    if (diagnosis !== undefined) return diagnosis
  }
  return `Look at ${describeLastRequest(steps) ?? 'the end of the trace'}, which came last before the failure.`
}

function explainRepeatedRequest({ shrunk, steps, passing, fault }: Evidence): string | undefined {
  const repeated = fault === undefined ? undefined : findSuspectRepeat(shrunk, steps)
  return repeated && describeRepeat(repeated, steps, passing)
}

/** An invariant that reads no table is probably about a callee whose writes are not in the trace. */
function explainChangedKey({ steps, passing }: Evidence): string | undefined {
  if (steps.some(({ kind }) => kind === 'read')) return undefined
  const repeated = findRepeatedRequests(steps).findLast(
    (each) => !hasDatabase(steps, each.edge) && keysOf(each, steps).size > 1,
  )
  return repeated && describeRepeat(repeated, steps, passing)
}

function describeRepeat(
  repeated: RepeatedRequest,
  steps: readonly TraceStep[],
  passing: readonly TraceStep[],
): string {
  const { edge, request, exchanges } = repeated
  const [, callee = 'the callee'] = edge.split('>')
  const write = isHarmful(repeated, steps, passing) ? findRepeatedWrite(repeated, steps) : undefined
  const effect = write === undefined ? '' : `, and ran ${write} more than once`
  return `Look at the edge ${edge}: ${callee} handled the same ${request} request ${exchanges.length} times, ${describeKeys(repeated, steps)}${effect}.`
}

function explainRace({ steps, fault }: Evidence): string | undefined {
  const race = fault === undefined || TIMING_FAULTS.has(kindOf(fault)) ? findRace(steps) : undefined
  return (
    race &&
    `Look at ${race.database}: ${race.statement} may have used stale data, because another transaction wrote after this transaction had read.`
  )
}

function explainReordering({ steps, passing }: Evidence): string | undefined {
  const found = findReorderings(steps).at(-1)
  if (found === undefined || findReorderings(passing).length > 0) return undefined
  const { edge, late, early } = found
  return `Look at the edge ${edge}: ${early} was consumed before ${late}, although ${late} was emitted first. Only events with the same ordering key are delivered in order.`
}

function explainIgnoredOutcome({ steps, passing }: Evidence): string | undefined {
  const found = findIgnoredUnknownOutcome(steps)
  if (found === undefined || findIgnoredUnknownOutcome(passing) !== undefined) return undefined
  return `Look at ${found.operation}: it returned success although the outcome of its call ${found.edge} was unknown.`
}

function explainNoOpWrite({ steps, passing }: Evidence): string | undefined {
  const found = findNoOpWrite(steps, passing)
  return (
    found &&
    `Look at ${found.database}: ${found.statement} changed no rows, although it does change rows in the closest passing run.`
  )
}

/**
 * Faults that involve the client are skipped, because the client is not part of the system under
 * test.
 */
function explainLastFault({ steps, fault }: Evidence): string | undefined {
  return fault === undefined || parseFaultTargets(fault).includes('client')
    ? undefined
    : explainFault(fault, steps)
}

function explainLastWrite({ steps }: Evidence): string | undefined {
  const write = describeLastWrite(steps)
  const read = describeStaleRead(steps)
  const staleReadNote =
    read === undefined
      ? ''
      : ` It may rely on a stale read: concurrent requests ran ${read}, and the table changed between those reads and this write.`
  return write && `Look at ${write}.${staleReadNote}`
}

/**
 * Picks the repeated request that most likely caused the failure: one that wrote more than in the
 * passing run, or one that a fault affected.
 */
function findSuspectRepeat(
  { faults, passing }: ShrinkResult,
  steps: readonly TraceStep[],
): RepeatedRequest | undefined {
  const faultedExchanges = new Set(faults.map((name) => name.slice(name.indexOf(':') + 1)))
  const targets = new Set(faults.flatMap(parseFaultTargets))
  const repeated = findRepeatedRequests(steps)
  const harmful = repeated.filter((each) => isHarmful(each, steps, passing?.steps ?? []))
  // Without a database or a passing run, writes cannot be compared, so a fault on the edge is the
  // only evidence.
  const suspects = repeated.filter(
    ({ edge }) => targets.has(edge) && (passing === undefined || !hasDatabase(steps, edge)),
  )
  const wasFaulted = ({ exchanges }: RepeatedRequest): boolean =>
    exchanges.some((each) => faultedExchanges.has(each))
  // A repeated request also repeats its downstream calls, so prefer the last edge in the chain.
  const isLast = ({ edge }: RepeatedRequest): boolean =>
    !harmful.some((each) => isDownstream(each.edge, edge))
  return (
    harmful.find(wasFaulted) ?? harmful.findLast(isLast) ?? suspects.find(wasFaulted) ?? suspects[0]
  )
}

/** Returns true if `edge` starts at the service where `before` ends. */
function isDownstream(edge: string, before: string): boolean {
  return edge.slice(0, edge.indexOf('>')) === before.slice(before.indexOf('>') + 1)
}

function explainFault(fault: string, steps: readonly TraceStep[]): string {
  const exchange = fault.slice(fault.indexOf(':') + 1)
  if (wasResponseLost(steps, exchange)) {
    const edge = edgeOf(exchange)
    const [caller = '', callee = ''] = edge.split('>')
    return `Look at the edge ${edge}: ${callee} completed ${requestOf(steps, exchange)}, but ${caller} never received the response.`
  }
  const [target = 'the system'] = parseFaultTargets(fault)
  const statement = findInterruptedStatement(steps, fault)
  if (statement !== undefined) {
    return `Look at ${target}: the connection was lost after ${statement}, so the service could not know whether it took effect.`
  }
  const slow = findSlowStatement(steps, fault)
  const uncommitted = COMMIT_STATEMENT.test(slow ?? '')
    ? findLastWriteBefore(steps, fault)
    : undefined
  if (uncommitted !== undefined)
    return `Look at ${target}: other work continued while ${uncommitted} was still uncommitted.`
  if (slow !== undefined)
    return `Look at ${target}: other work continued while ${slow} was delayed.`
  const write = describeLastWrite(steps)
  const lastWriteNote = write === undefined ? '' : ` See also ${write}.`
  return `Look at ${target}, and check ${THINGS_TO_CHECK[kindOf(fault)] ?? DEFAULT_THING_TO_CHECK}.${lastWriteNote}`
}

/**
 * Faults that only change timing. If such a fault exposes a race, the diagnosis reports the race
 * instead of the fault.
 */
const TIMING_FAULTS: ReadonlySet<string> = new Set([
  'request-loss',
  'connection-refused',
  'delay',
  'slow-link',
  'slow-statement',
  'process-pause',
  'partition',
  'one-way-partition',
  'flapping',
])

/** Matches a commit and the framework's statements that are sent with it. */
const COMMIT_STATEMENT = /^commit\b|\bhf\./i

const DEFAULT_THING_TO_CHECK = 'what happens when a message is not delivered'
const UNKNOWN_OUTCOME = 'what the caller does when it does not learn the outcome of a request'
const STALE_DATA = 'whether stale data from the replica is treated as current'
const MESSAGE_TIMING = 'whether the result depends on how long a message takes'

/** What each kind of fault usually exposes. These are hints, because the trace cannot prove them (B1). */
const THINGS_TO_CHECK: Readonly<Record<string, string>> = {
  'response-loss': UNKNOWN_OUTCOME,
  'response-corruption': UNKNOWN_OUTCOME,
  'connection-reset': UNKNOWN_OUTCOME,
  'client-disconnect': 'what happens to a request whose client has disconnected',
  duplicate: 'whether a request that arrives twice takes effect twice',
  delay: MESSAGE_TIMING,
  'slow-link': MESSAGE_TIMING,
  crash: 'whether in-memory state and unfinished work are recovered after a crash',
  'process-pause': 'whether the process acts on stale state after a pause',
  'clock-skew': 'whether the code compares wall-clock times from different machines',
  'clock-jump': 'whether the code assumes that wall-clock time never jumps',
  'sql-error': 'what happens after a statement fails',
  'slow-statement': 'whether the result depends on how long a statement takes',
  'db-connection-lost': 'what happens after the database connection is lost',
  failover: 'whether the failover lost commits that had been acknowledged',
  'replica-lag': STALE_DATA,
  'replica-pause': STALE_DATA,
  'replica-disconnect': STALE_DATA,
  'replica-crash': 'what happens when a replica is unavailable',
  'shard-move': 'whether a bucket depends on data that does not move with it',
  'shard-revert': 'whether a bucket depends on data that does not move with it',
  'broker-duplicate': 'whether an event that arrives twice takes effect twice',
  'broker-reorder': 'whether the result depends on the order of events',
}
