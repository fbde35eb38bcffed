/**
 * The third sentence about a failing run: which arrow, process or database to look at, and what happened there.
 *
 * Intuition: the shrunk run fails and its neighbour passes, so what the two differ in is to blame: a request
 * that wrote once more, a transaction that wrote too late, or the one thing that was struck and for which
 * nothing made up.
 *
 * Invariants:
 *   B1. What is said happened in the shrunk run. Whether it is a mistake is for the reader to judge.
 *   B2. What happens in healthy runs, too, is said only where there is a run that passes.
 */
import {
  edgeOf,
  hasDatabase,
  inVain,
  isHarmful,
  lastOwnBefore,
  lastServed,
  lastWrite,
  raceIn,
  type Repeated,
  repeatedIn,
  requestOf,
  slowStatement,
  statementStruck,
  swallowedIn,
  wasUnheard,
} from './trace-queries.ts'
import { kindOf, placesOf } from '../faults/coverage.ts'
import { overtakenIn } from './reordering.ts'
import type { Shrunk } from '../shrink/shrink.ts'
import type { Step } from '../trace.ts'

/** A run that fails, and what is known of one that nearly does. */
interface Evidence {
  readonly shrunk: Shrunk
  readonly steps: readonly Step[]
  /** Of the nearest run that passes; empty where there is none. */
  readonly passing: readonly Step[]
  /** The last of the faults that it takes, if it takes any. */
  readonly fault: string | undefined
}

type Suspicion = (evidence: Evidence) => string | undefined

/** What may have gone wrong if a run passes that is nearly the same, the surest first (B2). */
const besidePassing: readonly Suspicion[] = [raced, overtaken, swallowed, changedNothing]

/** Where the world struck, and who wrote after that, if nothing else is seen. */
const atLast: readonly Suspicion[] = [ofLastFault, wroteLast]

/** Names the place where the failing run went wrong. */
export function blamed(shrunk: Shrunk): string {
  const steps = shrunk.result.steps ?? []
  const passing = shrunk.passing?.steps ?? []
  const evidence = { shrunk, steps, passing, fault: shrunk.faults.at(-1) }
  const compared = shrunk.passing === undefined ? [] : besidePassing
  for (const suspicion of [servedTwice, ...compared, ...atLast]) {
    const words = suspicion(evidence)
    if (words !== undefined) return words
  }
  return `Look at ${lastServed(steps) ?? 'the handler that ran last'}: it was served last.`
}

function servedTwice({ shrunk, steps, passing, fault }: Evidence): string | undefined {
  const repeated = fault === undefined ? undefined : guiltyRepeat(shrunk, steps)
  if (repeated === undefined) return undefined
  const { edge, request, exchanges } = repeated
  const [, callee = 'the callee'] = edge.split('>')
  const effect = isHarmful(repeated, steps, passing)
    ? 'and wrote more than once, for nothing told it that they are one'
    : 'so unless a key tells that they are one, its effect happened as often'
  return `Look at the edge ${edge}: ${callee} served ${request} ${exchanges.length} times, ${effect}.`
}

function raced({ steps, fault }: Evidence): string | undefined {
  const race = fault === undefined || ONLY_DELAYS.has(kindOf(fault)) ? raceIn(steps) : undefined
  return (
    race &&
    `Look at ${race.database}: \`${race.statement}\` wrote what had been decided before another transaction wrote.`
  )
}

function overtaken({ steps, passing }: Evidence): string | undefined {
  const found = overtakenIn(steps).at(-1)
  if (found === undefined || overtakenIn(passing).length > 0) return undefined
  const { edge, late, early } = found
  return `Look at the edge ${edge}: ${early} was heard before ${late}, which had been said first; only events of one key keep their order.`
}

function swallowed({ steps, passing }: Evidence): string | undefined {
  const found = swallowedIn(steps)
  if (found === undefined || swallowedIn(passing) !== undefined) return undefined
  return `Look at ${found.operation}: it was answered as done, though nobody knew what had become of ${found.edge}.`
}

function changedNothing({ steps, passing }: Evidence): string | undefined {
  const found = inVain(steps, passing)
  return (
    found &&
    `Look at ${found.database}: \`${found.statement}\` found nothing to change, though without that fault it does.`
  )
}

/** The client is who asks: what it did late is no mistake of its own. */
function ofLastFault({ steps, fault }: Evidence): string | undefined {
  return fault === undefined || placesOf(fault).includes('client')
    ? undefined
    : ofFault(fault, steps)
}

function wroteLast({ steps }: Evidence): string | undefined {
  const write = lastWrite(steps)
  return write && `Look at ${write}: it was the last to write what the sentence speaks of.`
}

/**
 * Of the requests that were served more than once, the one to look at: it wrote more than in the run that
 * passes, or it is the very one that was struck.
 */
function guiltyRepeat({ faults, passing }: Shrunk, steps: readonly Step[]): Repeated | undefined {
  const struck = new Set(faults.map((name) => name.slice(name.indexOf(':') + 1)))
  const places = new Set(faults.flatMap(placesOf))
  const repeated = repeatedIn(steps)
  const harmful = repeated.filter((each) => isHarmful(each, steps, passing?.steps ?? []))
  // Where nothing was written down, or nothing is known to compare with, being struck has to be enough.
  const suspects = repeated.filter(
    ({ edge }) => places.has(edge) && (passing === undefined || !hasDatabase(steps, edge)),
  )
  const isItself = ({ exchanges }: Repeated): boolean => exchanges.some((each) => struck.has(each))
  // Whoever is asked again asks others again: the effect is where nobody is asked any more.
  const isLast = ({ edge }: Repeated): boolean => !harmful.some((each) => isBehind(each.edge, edge))
  return (
    harmful.find(isItself) ?? harmful.findLast(isLast) ?? suspects.find(isItself) ?? suspects[0]
  )
}

/** True if `edge` begins where `before` ends. */
function isBehind(edge: string, before: string): boolean {
  return edge.slice(0, edge.indexOf('>')) === before.slice(before.indexOf('>') + 1)
}

function ofFault(fault: string, steps: readonly Step[]): string {
  const exchange = fault.slice(fault.indexOf(':') + 1)
  if (wasUnheard(steps, exchange)) {
    const edge = edgeOf(exchange)
    const [caller = '', callee = ''] = edge.split('>')
    return `Look at the edge ${edge}: ${callee} did ${requestOf(steps, exchange)}, and ${caller} never heard that it had.`
  }
  const [place = 'the system'] = placesOf(fault)
  const statement = statementStruck(steps, fault)
  if (statement !== undefined) {
    return `Look at ${place}: whoever sent \`${statement}\` could not know whether it took effect.`
  }
  const slow = slowStatement(steps, fault)
  const uncommitted = OF_COMMIT.test(slow ?? '') ? lastOwnBefore(steps, fault) : undefined
  if (uncommitted !== undefined)
    return `Look at ${place}: while \`${uncommitted}\` was not yet committed, others went ahead.`
  if (slow !== undefined) return `Look at ${place}: while \`${slow}\` took long, others went ahead.`
  const write = lastWrite(steps)
  const also =
    write === undefined ? '' : `; the last to write what the sentence speaks of was ${write}`
  return `Look at ${place}: ${AFTERMATH[kindOf(fault)] ?? UNMENDED}${also}.`
}

/** What only moves things in time. If something was overtaken then, that is to blame, and not the delay. */
const ONLY_DELAYS: ReadonlySet<string> = new Set([
  'loss',
  'refused',
  'delay',
  'slow-link',
  'slow-statement',
  'pause',
  'partition',
  'one-way-partition',
  'flapping',
])

/** What travels with a commit. */
const OF_COMMIT = /^commit\b|\bhf\./i

const UNMENDED = 'nothing made up for what did not arrive there'

/** What is true of a place that was struck, if without that everything would have been well. */
const AFTERMATH: Readonly<Record<string, string>> = {
  'lost-answer': 'whoever had asked did not learn what became of it',
  'corrupted-answer': 'whoever had asked did not learn what became of it',
  reset: 'whoever had asked did not learn what became of it',
  leave: 'what the client no longer waited for was left half done, or done unseen',
  duplicate: 'what arrives there twice is done twice',
  delay: 'it matters there how long a message takes',
  'slow-link': 'it matters there how long a message takes',
  crash: 'what it had only in memory, or had not finished, nobody took up again',
  pause: 'when it went on, it believed what had been true before it stood still',
  skew: 'something there is decided by the time of day, and clocks differ',
  jump: 'something there is decided by the time of day, and clocks are set',
  'sql-error': 'a statement failed, and nothing made up for it',
  'slow-statement': 'it matters there how long a statement takes',
  'connection-lost': 'a statement did not get through, and nothing made up for it',
  failover: 'the last commits were gone, though they had been acknowledged',
  'replica-lag': 'whoever read there saw the past, and believed it to be the present',
  'broker-duplicate': 'what arrives there twice is done twice',
  'broker-reorder': 'it matters there which event comes first',
}
