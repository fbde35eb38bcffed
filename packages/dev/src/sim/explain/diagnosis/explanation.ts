/**
 * Summarizes a failing run in three lines: what failed, what is needed to reproduce it, and where
 * to look.
 *
 * The summary is built from the trace of the shrunk run, so it describes what actually happened.
 */
import { formatSpan } from '../../kernel/format-span.ts'
import { diagnose } from './root-cause.ts'
import { NO_DETAIL } from '../../checks/invariants/invariants.ts'
import { kindOf } from '../../kernel/faults/coverage.ts'
import { describeJobFault } from '../../features/jobs/describe.ts'
import { describeWorkflowFault } from '../../features/workflows/describe.ts'
import type { ReportInput } from '../report/space-time-diagram.ts'
import type { Violation } from '../../checks/violation.ts'
import type { ShrinkResult } from '../shrink/shrink-result.ts'
import { plural } from 'holdfast/internal'

/** The maximum number of faults that are described individually. The rest are only counted. */
const DESCRIBED_FAULTS_MAX = 3

/** Returns the three lines of the failure summary. */
export function summarizeFailure(shrunk: ShrinkResult): readonly [string, string, string] {
  const [violation] = shrunk.result.violations
  return [describeViolation(violation), describeReproduction(shrunk), diagnose(shrunk).text]
}

/** Returns the steps to draw for the failing run and, if there is one, the closest passing run. */
export function selectDiagramSteps(
  shrunk: ShrinkResult,
): Pick<ReportInput, 'steps' | 'passing' | 'raceTimesUs' | 'evidence'> {
  const { result, passing } = shrunk
  const { race } = diagnose(shrunk)
  return {
    steps: result.steps ?? [],
    evidence: result.violations[0]?.evidence ?? [],
    passing: passing && { steps: passing.result.steps ?? [], without: passing.without },
    raceTimesUs: race && [race.read, race.missed, race.write].map(({ atUs }) => atUs),
  }
}

function describeViolation(violation: Violation | undefined): string {
  if (violation === undefined) return 'Nothing failed.'
  const { check, detail, atMs } = violation
  const suffix = detail === NO_DETAIL ? '' : `: ${detail}`
  return `“${check}” failed after ${formatDuration(atMs)} of simulated time${suffix}.`
}

/**
 * Returns true if the failure needs no fault and is not about data, such as an error thrown by a
 * handler.
 */
function isPlainError({ faults, result }: ShrinkResult): boolean {
  const [violation] = result.violations
  const isDataInvariant = /^(?:always|finally|eventually|builtin-invariant|comparison)$/.test(
    violation?.kind ?? '',
  )
  return faults.length === 0 && !isDataInvariant
}

function describeReproduction(shrunk: ShrinkResult): string {
  const { faults, faultsBefore, clients } = shrunk
  const withClients = clients === undefined ? '' : ` and ${plural(clients.length, 'client')}`
  if (isPlainError(shrunk)) return 'Reproduces with no injected faults.'
  if (faults.length === 0) {
    const isRace = shrunk.passing?.without === 'overlapping clients'
    return `Reproduces with no injected faults${withClients}.${isRace ? ' It passes if the clients take turns, so this is a race condition.' : ''}`
  }
  const described = faults.slice(0, DESCRIBED_FAULTS_MAX).map(describeFault).join('; ')
  const more =
    faults.length > DESCRIBED_FAULTS_MAX ? `; and ${faults.length - DESCRIBED_FAULTS_MAX} more` : ''
  if (!shrunk.isMinimal)
    return `Reproduces with ${faults.length} of ${plural(faultsBefore, 'injected fault')}${withClients}: ${described}${more}. Shrinking ran out of budget, so fewer faults may be enough.`
  return `The failure needs ${faults.length} of ${plural(faultsBefore, 'injected fault')}${withClients}: ${described}${more}.`
}

/** Splits the name of an edge or a link into its two endpoints. */
function splitEndpoints(target: string): readonly [string, string] {
  const [one = '', other = ''] = target.split(/[>|]/)
  return [one, other]
}

const requestFault =
  (subject: string, outcome: string) =>
  (target: string): string => {
    const [from, to] = splitEndpoints(target)
    return `${subject} from ${from} to ${to} ${outcome}`
  }

const responseFault =
  (subject: string, outcome: string) =>
  (target: string): string => {
    const [from, to] = splitEndpoints(target)
    return `${subject} from ${to} to ${from} ${outcome}`
  }

const linkFault =
  (outcome: string) =>
  (target: string): string =>
    `the network link between ${splitEndpoints(target).join(' and ')} ${outcome}`

const FAULT_DESCRIPTIONS: Readonly<Record<string, (target: string) => string>> = {
  'request-loss': requestFault('a request', 'was lost'),
  'response-loss': responseFault('a response', 'was lost'),
  duplicate: requestFault('a request', 'arrived twice'),
  delay: requestFault('a request', 'was delayed'),
  'connection-refused': requestFault('a connection', 'was refused'),
  'connection-reset': requestFault('a connection', 'was reset'),
  'response-corruption': responseFault('a response', 'was corrupted'),
  'client-disconnect': (target) =>
    `the client disconnected while waiting for ${splitEndpoints(target)[1]}`,
  'slow-link': linkFault('was slow'),
  'dns-misroute': (target) =>
    `DNS gave ${splitEndpoints(target)[0]} the wrong address for ${splitEndpoints(target)[1]}`,
  'discovery-flap': (target) =>
    `service discovery gave ${splitEndpoints(target)[0]} an incorrect list of ${splitEndpoints(target)[1]} instances`,
  crash: (target) =>
    target.includes(' at commit')
      ? target.replace(' at commit', ' crashed at a commit')
      : `${target} crashed`,
  'process-pause': (target) =>
    target.includes(' as leader ')
      ? target.replace(' as leader ', ' was paused as leader ')
      : `${target.replace(/>.* sending$/, '')} was paused`,
  partition: linkFault('was down'),
  'one-way-partition': (target) =>
    `traffic from ${splitEndpoints(target)[0]} to ${splitEndpoints(target)[1].replace(/ at .*/, '')} was blocked`,
  flapping: linkFault('went down repeatedly'),
  'clock-skew': (target) => `the clock of ${target} was skewed`,
  'clock-jump': (target) => `the clock of ${target} jumped`,
  'db-connection-lost': (target) => {
    const [when = '', database = ''] = target.split(' ')
    return `the connection to the ${database} database was lost ${when} a statement`
  },
  'sql-error': (target) => `a statement failed in the ${target} database`,
  'slow-statement': (target) => `a statement was slow in the ${target} database`,
  'broker-loss': (target) => `the broker lost an acknowledged event on ${target}`,
  'broker-duplicate': (target) => `the broker duplicated an event on ${target}`,
  'broker-reorder': (target) => `the broker reordered two events on ${target}`,
  'broker-rebalance': (target) => `a rebalance delivered events on ${target} again`,
  'replica-lag': (target) => `the replica ${target} lagged`,
  'replica-pause': (target) => `the replica ${target} paused its replay`,
  'replica-disconnect': (target) => `the replica ${target} lost its connection to the primary`,
  'replica-crash': (target) => `the replica ${target} crashed`,
  'shard-move': (target) => `buckets of ${target} moved to another shard`,
  'shard-revert': (target) => `a move of ${target} was reverted`,
  failover: (target) => `the ${target} database failed over to a lagging standby`,
}

/** Describes a fault, for example as `a response from payments to orders was lost`. */
function describeFault(fault: string): string {
  const [, target = ''] = /:(.+?)(?:#\d+)?$/.exec(fault) ?? []
  return (
    FAULT_DESCRIPTIONS[kindOf(fault)]?.(target) ??
    describeWorkflowFault(fault) ??
    describeJobFault(fault) ??
    fault
  )
}

function formatDuration(ms: number): string {
  if (ms >= 3_600_000) return formatSpan(ms * 1_000)
  return ms < 1_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`
}
