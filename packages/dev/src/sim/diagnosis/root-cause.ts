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
  edgeOf,
  hasDatabase,
  findNoOpWrite,
  isHarmful,
  findLastWriteBefore,
  describeLastRequest,
  describeLastWrite,
  findRace,
  type RepeatedRequest,
  findRepeatedRequests,
  requestOf,
  findSlowStatement,
  findInterruptedStatement,
  findIgnoredUnknownOutcome,
  wasResponseLost,
} from './trace-queries.ts'
import { kindOf, parseFaultTargets } from '../faults/coverage.ts'
import { findReorderings } from './reordering.ts'
import type { ShrinkResult } from '../shrink/shrink.ts'
import type { TraceStep } from '../trace.ts'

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
const FALLBACK_HEURISTICS: readonly Heuristic[] = [explainLastFault, explainLastWrite]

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
  return `Look at ${describeLastRequest(steps) ?? 'the handler that ran last'}: it was the last request handled before the failure.`
}

function explainRepeatedRequest({ shrunk, steps, passing, fault }: Evidence): string | undefined {
  const repeated = fault === undefined ? undefined : findSuspectRepeat(shrunk, steps)
  if (repeated === undefined) return undefined
  const { edge, request, exchanges } = repeated
  const [, callee = 'the callee'] = edge.split('>')
  const effect = isHarmful(repeated, steps, passing)
    ? 'and wrote to its database more than once, because no idempotency key deduplicated the requests'
    : 'and repeated its effect unless an idempotency key deduplicated the requests'
  return `Look at the edge ${edge}: ${callee} handled the same ${request} request ${exchanges.length} times ${effect}.`
}

function explainRace({ steps, fault }: Evidence): string | undefined {
  const race = fault === undefined || TIMING_FAULTS.has(kindOf(fault)) ? findRace(steps) : undefined
  return (
    race &&
    `Look at ${race.database}: \`${race.statement}\` may have used stale data, because another transaction wrote after this transaction had read.`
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
    `Look at ${found.database}: \`${found.statement}\` changed no rows, although it does change rows in the closest passing run.`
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
  return write && `Look at ${write}: it made the last write to the data that this invariant reads.`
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
    return `Look at ${target}: the connection was lost after \`${statement}\`, so the service could not know whether it took effect.`
  }
  const slow = findSlowStatement(steps, fault)
  const uncommitted = COMMIT_STATEMENT.test(slow ?? '')
    ? findLastWriteBefore(steps, fault)
    : undefined
  if (uncommitted !== undefined)
    return `Look at ${target}: other work continued while \`${uncommitted}\` was still uncommitted.`
  if (slow !== undefined)
    return `Look at ${target}: other work continued while \`${slow}\` was delayed.`
  const write = describeLastWrite(steps)
  const lastWriteNote =
    write === undefined
      ? ''
      : `. The last write to the data that this invariant reads came from ${write}`
  return `Look at ${target}: ${CONSEQUENCES[kindOf(fault)] ?? DEFAULT_CONSEQUENCE}${lastWriteNote}.`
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

const DEFAULT_CONSEQUENCE = 'a message was not delivered, and the system did not recover'

/** The likely consequence of each kind of fault, given that the run passes without it. */
const CONSEQUENCES: Readonly<Record<string, string>> = {
  'response-loss': 'the caller never learned the outcome of its request',
  'response-corruption': 'the caller never learned the outcome of its request',
  'connection-reset': 'the caller never learned the outcome of its request',
  'client-disconnect':
    'the client disconnected, and its request was either left incomplete or completed without its knowledge',
  duplicate: 'a request that arrives twice is processed twice',
  delay: 'the result depends on how long a message takes to arrive',
  'slow-link': 'the result depends on how long a message takes to arrive',
  crash: 'in-memory state or unfinished work was not recovered after the crash',
  'process-pause': 'after the pause, the process acted on state that was out of date',
  'clock-skew': 'the code depends on wall-clock time, which differs between machines',
  'clock-jump': 'the code depends on wall-clock time, which can jump',
  'sql-error': 'a statement failed, and the system did not recover',
  'slow-statement': 'the result depends on how long a statement takes',
  'db-connection-lost': 'the database connection was lost, and the system did not recover',
  failover: 'the failover lost commits that had already been acknowledged',
  'replica-lag': 'a read from the replica returned stale data, which was treated as current',
  'broker-duplicate': 'an event that arrives twice is processed twice',
  'broker-reorder': 'the result depends on the order in which events arrive',
}
