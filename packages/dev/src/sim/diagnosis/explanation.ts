/**
 * A failing run in three sentences: what is not true, what it took, and which arrow it went wrong on.
 *
 * They are made from the trace of the shrunk run, so they say what happened, not what might have.
 */
import { blamed } from './root-cause.ts'
import { NO_DETAIL } from '../invariants/invariants.ts'
import { loggedAt, raceIn } from './trace-queries.ts'
import { kindOf } from '../faults/coverage.ts'
import type { Drawing } from '../report/space-time-diagram.ts'
import type { Violation } from '../options.ts'
import type { Shrunk } from '../shrink/shrink.ts'

/** Faults that are named one by one; more are counted. */
const NAMED_MAX = 3

/** The three sentences. */
export function storyOf(shrunk: Shrunk): readonly [string, string, string] {
  const [violation] = shrunk.result.violations
  return [whatFailed(violation), whatItTook(shrunk), whereItFailed(shrunk)]
}

/** What there is to draw of it, the nearest passing run beside the failing one. */
export function pictured({ result, passing, faults }: Shrunk): Pick<Drawing, 'steps' | 'passing'> {
  const [last] = faults.slice(-1)
  const without = last === undefined ? 'its last client' : 'that fault'
  const steps = result.steps ?? []
  if (passing === undefined) return { steps }
  return { steps, passing: { steps: passing.steps ?? [], without } }
}

function whatFailed(violation: Violation | undefined): string {
  if (violation === undefined) return 'Nothing failed.'
  const { check, detail, atMs } = violation
  const why = detail === NO_DETAIL ? '' : `: ${detail}`
  return `After ${seconds(atMs)} of simulated time “${check}” was not true${why}.`
}

/** True if the code is wrong in itself: it needs neither a fault nor somebody else. */
/** An error ends with the line of the user's that it comes from. */
const PLACE = / \([^()\s]+:\d+\)$/

function isMistake({ faults, result }: Shrunk): boolean {
  const [violation] = result.violations
  const isOfData = /^(?:always|settled|eventually|ledger)$/.test(violation?.kind ?? '')
  return faults.length === 0 && !isOfData
}

function whatItTook(shrunk: Shrunk): string {
  const { faults, faultsBefore, clients } = shrunk
  const who = clients === undefined ? '' : ` and ${counted(clients.length, 'client')}`
  if (isMistake(shrunk)) return 'It takes no fault: the world was kind when it happened.'
  if (faults.length === 0) {
    // Overlapping alone is no harm: with one client less it has to pass.
    return shrunk.passing === undefined || raceIn(shrunk.result.steps ?? []) === undefined
      ? `It takes no fault${who}: it goes wrong in good weather, too.`
      : `It takes no fault${who}: requests that overlap are enough, so this is a race.`
  }
  const named = faults.slice(0, NAMED_MAX).map(inWords).join('; ')
  const more = faults.length > NAMED_MAX ? `; and ${faults.length - NAMED_MAX} more` : ''
  if (!shrunk.isMinimal)
    return `Reproduces with ${counted(faults.length, 'fault')} of ${faultsBefore}${who}: ${named}${more}. Shrinking ran out of budget, so fewer faults may be enough.`
  return `It takes ${counted(faults.length, 'fault')} of ${faultsBefore}${who}: ${named}${more}.`
}

function whereItFailed(shrunk: Shrunk): string {
  const [violation] = shrunk.result.violations
  if (violation?.edge !== undefined)
    return `Look at ${violation.edge}: it breaks a rule that every arrow has, whatever the world did.`
  const logged = loggedAt(shrunk.result.steps ?? [], violation?.detail ?? '')
  if (logged !== undefined)
    return `Look at ${logged.work}: its log says ${logged.error.split(' <- ', 1)[0]}.`
  if (isMistake(shrunk) || PLACE.test(violation?.detail ?? ''))
    return 'Look at the place that is named in the first sentence.'
  return blamed(shrunk)
}

/** The two ends of an edge, or of a link. */
function ends(where: string): readonly [string, string] {
  const [one = '', other = ''] = where.split(/[>|]/)
  return [one, other]
}

const way =
  (what: string, fate: string) =>
  (where: string): string => {
    const [from, to] = ends(where)
    return `${what} from ${from} to ${to} ${fate}`
  }

const back =
  (what: string, fate: string) =>
  (where: string): string => {
    const [from, to] = ends(where)
    return `${what} of ${to} to ${from} ${fate}`
  }

const link =
  (fate: string) =>
  (where: string): string =>
    `the link between ${ends(where).join(' and ')} ${fate}`

const WORDS: Readonly<Record<string, (where: string) => string>> = {
  loss: way('a request', 'was lost'),
  'lost-answer': back('an answer', 'was lost'),
  duplicate: way('a request', 'arrived twice'),
  delay: way('a request', 'was late'),
  refused: way('a connection', 'was refused'),
  reset: way('a connection', 'was reset'),
  'corrupted-answer': back('an answer', 'arrived spoilt'),
  leave: (where) => `the client left while it waited for ${ends(where)[1]}`,
  'slow-link': link('was slow'),
  'dns-flip': (where) => `the name of ${ends(where)[1]} led ${ends(where)[0]} astray`,
  'dns-flicker': (where) =>
    `${ends(where)[0]} was told wrongly where the instances of ${ends(where)[1]} are`,
  crash: (where) =>
    `${where.replace(/ at commit$/, '')} crashed${where.endsWith(' at commit') ? ' at a commit' : ''}`,
  pause: (where) => `${where.replace(/>.* sending$/, '')} stood still`,
  partition: link('was cut'),
  'one-way-partition': (where) =>
    `the way from ${ends(where)[0]} to ${ends(where)[1].replace(/ at .*/, '')} was cut`,
  flapping: link('flapped'),
  skew: (where) => `the clock of ${where} was wrong`,
  jump: (where) => `the clock of ${where} was set`,
  'connection-lost': (where) => {
    const [when = '', database = ''] = where.split(' ')
    return `the connection to the database of ${database} broke ${when} a statement`
  },
  'sql-error': (where) => `a statement failed in the database of ${where}`,
  'slow-statement': (where) => `a statement took long in the database of ${where}`,
  'broker-loss': (where) => `the broker lost what it had acknowledged on ${where}`,
  'broker-duplicate': (where) => `the broker doubled an event on ${where}`,
  'broker-reorder': (where) => `the broker turned two events round on ${where}`,
  'replica-lag': (where) => `the replica ${where} lagged`,
  failover: (where) => `the database of ${where} failed over to a standby that lagged`,
}

/** `an answer of payments to orders was lost`. */
function inWords(fault: string): string {
  const [, where = ''] = /:(.+?)(?:#\d+)?$/.exec(fault) ?? []
  return WORDS[kindOf(fault)]?.(where) ?? fault
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function seconds(ms: number): string {
  return ms < 1_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`
}
