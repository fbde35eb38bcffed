/**
 * Says where a failing run went wrong, by comparing it with the nearest passing run.
 *
 * Each rule looks for one kind of cause. The rules that find a cause precede those that find only its
 * last consequence. If none applies, the report says so instead of guessing.
 */
import type { Violation } from '../../checks/violation.ts'
import { summarizeWorkflow } from '../../features/workflows/describe.ts'
import { adviseOnShardCheck } from '../../features/shards/check-names.ts'
import { describeError } from '../../kernel/process.ts'
import type { TraceStep } from '../../kernel/trace.ts'
import type { ShrinkResult } from '../shrink/shrink-result.ts'
import { findMissingCompensation, findPartialCompensation } from './compensations.ts'
import { collectEvidence, type Finding, lookAt, type Rule } from './evidence.ts'
import { toService } from './history.ts'
import {
  findAbandonedWork,
  findFailedCall,
  findIgnoredOutcome,
  findIneffectiveWrite,
  findLostWrite,
  findMissingEvent,
  findOrphanedCall,
} from './lost-effects.ts'
import {
  findLateCommit,
  findLateTimestamp,
  findOverwrite,
  findRace,
  findReorderedEvents,
  type Race,
} from './races.ts'
import { findRepeatedRequest, findRepeatedWrite, findSharedKey } from './repeats.ts'
import {
  findBreakingChange,
  findDifferentRead,
  findDifferentValue,
  findFailedStatement,
  findOnlyWrite,
  findStoredClock,
} from './writes.ts'

/** A finding, with the statements that raced if that was the cause. */
export interface Diagnosis extends Finding {
  readonly race?: Race
}

const RULES: readonly Rule[] = [
  findRepeatedRequest,
  findSharedKey,
  findIgnoredOutcome,
  findRepeatedWrite,
  findLateCommit,
  findRace,
  findMissingCompensation,
  findOrphanedCall,
  findStoredClock,
  findIneffectiveWrite,
  findReorderedEvents,
  findOverwrite,
  findLostWrite,
  findDifferentValue,
  findAbandonedWork,
  findPartialCompensation,
  findMissingEvent,
  findBreakingChange,
  findFailedCall,
  findLateTimestamp,
  findDifferentRead,
  findOnlyWrite,
]

const NO_CAUSE = 'The trace does not show a single cause.'

/** Matches the source line at the end of an error that was thrown by the user's code. */
const SOURCE_LINE = / \(([^()\s]+:\d+)\)$/

/** Returns the line of the failure summary that says where to look. */
export function diagnose({
  result,
  passing,
  faults,
}: Pick<ShrinkResult, 'result' | 'passing' | 'faults'>): Diagnosis {
  const { steps = [], violations } = result
  const [violation] = violations
  if (violation === undefined) return { text: NO_CAUSE, places: [] }
  const stated = findStatedPlace(violation, steps)
  if (stated !== undefined) return stated
  const [subject = ''] = violation.check.split(' gives ', 1)
  if (violation.kind === 'comparison' && passing === undefined)
    return lookAt(`${subject}, and the rows below`, subject)
  const evidence = collectEvidence(
    violation,
    steps,
    passing && { steps: passing.result.steps ?? [], without: passing.without },
  )
  const isAboutData = /^(?:always|finally|eventually|liveness|comparison)$/.test(violation.kind)
  for (const rule of isAboutData ? RULES : [findFailedStatement]) {
    const finding = rule(evidence)
    if (finding !== undefined) return finding
  }
  if (!isAboutData) return { text: 'Look at the error described above.', places: [] }
  const advice =
    summarizeWorkflow(faults, steps) ??
    (passing ? 'The diagram shows this run beside one that passes.' : 'No similar run passes.')
  return { text: `${NO_CAUSE} ${advice}`, places: [] }
}

/** Returns the place if the violation itself says where it is. */
function findStatedPlace(
  { kind, check, detail, edge }: Violation,
  steps: readonly TraceStep[],
): Finding | undefined {
  const line = SOURCE_LINE.exec(detail)?.[1]
  const advice = adviseOnShardCheck(check)
  const [subject = ''] = check.split(' ', 1)
  if (advice !== undefined) return { text: advice, places: [subject] }
  if (edge !== undefined)
    return lookAt(`${edge}: it violated a built-in invariant that holds under any fault`, edge)
  const workflow = kind === 'workflow' ? check.split(' ')[1] : undefined
  if (workflow !== undefined) return lookAt(`workflow ${workflow}, as described above`, workflow)
  if (kind === 'unsimulated-io' && line === undefined)
    return { text: 'Look at the error described above.', places: [] }
  const logged = findLoggedError(steps, detail)
  if (logged !== undefined)
    return lookAt(`${logged.operation}: it logged ${logged.error}`, logged.operation)
  const unfinished = kind === 'liveness' ? findUnfinishedEdge(detail) : undefined
  if (unfinished !== undefined) return unfinished
  // An invariant reports its failure with `Error` or an assertion. Any other error is a bug at its line.
  const isInvariant =
    /^(?:always|finally|eventually)$/.test(kind) && /^(?:Assertion)?Error\b/.test(detail)
  if (line === undefined || isInvariant) return undefined
  return lookAt(
    `${line}, where the error described above comes from`,
    line,
    kind === 'handler' ? subject : undefined,
  )
}

function findUnfinishedEdge(detail: string): Finding | undefined {
  const [, events] = /(?:^|; )(\S+>\S+): \d+ events/.exec(detail) ?? []
  if (events !== undefined)
    return lookAt(`the edge ${events}: its events were not delivered, as described above`, events)
  // A request that waits for another one is older, so the last is the one that is stuck.
  const [, callee, request, caller] =
    [...detail.matchAll(/(\S+) has not responded to (\S+ \S+) from ([^\s;]+)/g)].at(-1) ?? []
  if (callee === undefined || caller === undefined) return undefined
  const edge = `${toService(caller)}>${toService(callee)}`
  return lookAt(`the edge ${edge}: ${request} got no response, and its sender never gave up`, edge)
}

/** Finds the logged error for the trace ID that a violation's detail mentions. */
function findLoggedError(
  steps: readonly TraceStep[],
  detail: string,
): { readonly operation: string; readonly error: string } | undefined {
  const [, traceId] = /\bat trace (\w+)/.exec(detail) ?? []
  if (traceId === undefined) return undefined
  const [logged] = steps.flatMap(({ info: { telemetry } = {} }) =>
    telemetry?.type === 'error' && telemetry.traceId === traceId ? telemetry : [],
  )
  return logged && { operation: logged.operation, error: describeError(logged.error, Infinity) }
}
