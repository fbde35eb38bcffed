/**
 * Describes what is wrong with a run, and where the user's code has caused it.
 */
import { type Difference, formatDifferences, formatValue } from '../../checks/data/compare.ts'
import { formatAllowLine } from '../../checks/verdict/allow.ts'
import { VENDOR_SUFFIX } from './differences.ts'
import type { Disturbance } from './disturbances.ts'
import type { Place } from './place.ts'
import type { Played, Sent } from './play.ts'
import { formatStatus, lastReply } from './reply.ts'

/** What is wrong with a run. */
export interface Problem {
  readonly detail: string
  readonly evidence: readonly string[]
  /** Problems with the same cause are reported together. @defaultValue `detail` */
  readonly cause?: string
  /** The calls and statements that have made the wrong result, or that should have made the right one. */
  readonly sites?: readonly Site[]
}

/** A place in one of the runs. */
export interface Site {
  readonly played: Played
  readonly place: Place
}

/** A run, and how it differs from the right result that is most like it. */
export interface Comparison {
  readonly actual: Played
  readonly reference: Played
  readonly differences: readonly Difference[]
}

const SITES_MAX = 4

/** Describes a result that is none of the right ones. */
export function describeDifference(disturbance: Disturbance, comparison: Comparison): Problem {
  const { kind, plan, operations } = disturbance
  const { actual, differences } = comparison
  const isRace = plan.at?.fault === 'hold'
  const subjects = differences.map(({ table }) =>
    isVendor(actual, table)
      ? `the effects at ${table.slice(0, -VENDOR_SUFFIX.length)}`
      : `the rows of ${table}`,
  )
  const calls = differences.filter(({ table }) => isVendor(actual, table)).flatMap(listCalls)
  const data = differences
    .filter(({ table }) => !isVendor(actual, table))
    .flatMap(({ table, columns = [] }) =>
      columns.length === 0 ? table : columns.map((column) => `${table}.${column}`),
    )
  const names = kind === 'abandon' ? { leftovers: [...data, ...calls] } : { data, calls }
  const tables = differences.map(({ table }) => table)
  const partial = kind === 'abandon' ? ' from both everything and nothing' : ''
  return {
    detail: `${subjects.join(' and ') || 'the responses'} differ${isRace ? ' from those of every serial order' : partial}`,
    cause: JSON.stringify([isRace || kind, [...new Set(operations)].toSorted(), tables, calls[0]]),
    evidence: [
      ...formatRequests(disturbance, comparison),
      ...formatDifferences(differences),
      formatAllowLine(differences.length === 0 ? { responses: operations } : names),
    ],
    sites: listSites(disturbance, comparison),
  }
}

/** Describes a call that has taken effect more often than in the undisturbed run. */
export function describeRepeat(
  disturbance: Disturbance,
  comparison: Comparison,
  call: string,
): Problem {
  const { actual } = comparison
  const differences = comparison.differences.filter((each) => listCalls(each).includes(call))
  const own = actual.vendorCalls.filter(({ name }) => name === call)
  const isKeyless = actual.sent.slice(disturbance.plan.until).some((each) => !each.request.isIdempotent)
  const advice = own.some(({ key }) => key !== undefined)
    ? 'The calls have different idempotency keys. Derive the key from something that a retry does not change.'
    : 'The call has no idempotency key. Send one that a retry does not change.'
  const wasResent = disturbance.kind === 'repeat' || actual.sent.some(({ replies }) => replies.length > 1)
  return {
    detail: `the effects at ${own[0]?.vendor} differ, because ${call} is repeated`,
    cause: JSON.stringify(['repeated', disturbance.operations, call]),
    evidence: [
      ...formatRequests(disturbance, comparison),
      ...formatDifferences(differences),
      advice,
      ...(wasResent && isKeyless ? ['The request has no key either, so the client has to send one.'] : []),
      formatAllowLine({ calls: [call] }),
    ],
    sites: listSites(disturbance, { ...comparison, differences }),
  }
}

/** Formats a request with its responses. */
export function formatSent(sent: Sent): string {
  const { request, replies } = sent
  const statuses = replies.map(formatStatus).join(', then ') || 'no response'
  const parts = [
    request.name,
    formatValue(request.input),
    '→',
    statuses,
    formatValue(lastReply(sent).body),
  ]
  return `  ${parts.filter((each) => each !== '').join(' ')}`
}

function formatRequests(
  { plan }: Disturbance,
  { actual, reference }: Comparison,
): readonly string[] {
  const [before = [], after = []] = [reference, actual].map(({ sent }) =>
    sent.slice(plan.until ?? Math.max(0, actual.sent.length - 4)).map(formatSent),
  )
  const plain =
    before.length === 0 && after.length > 0 ? 'Without the request (-)' : 'Undisturbed (-)'
  const title = plan.at?.fault === 'hold' ? 'In the closest serial order (-)' : plain
  return String(before) === String(after)
    ? [`${title}, and disturbed (+):`]
    : [`${title}:`, ...before, 'Disturbed (+):', ...after]
}

/** Lists the latest places that have written what differs, in either run. */
function listSites(
  { plan }: Disturbance,
  { actual, reference, differences }: Comparison,
): readonly Site[] {
  const lists = differences.map((difference) =>
    [actual, reference].flatMap((played) =>
      listWriters(played, difference)
        .filter(({ request }) => request >= (plan.until ?? 0))
        .map((place) => ({ played, place }))
        .toReversed(),
    ),
  )
  const byName = Map.groupBy(lists.flat(), ({ place }) => place.name)
  return [...byName.values()].flatMap((sites) => sites.slice(0, 1)).slice(0, SITES_MAX)
}

function listWriters(played: Played, difference: Difference): readonly Place[] {
  const { table } = difference
  if (isVendor(played, table))
    return played.vendorCalls
      .filter(({ name }) => listCalls(difference).includes(name))
      .map(({ place }) => place)
  const word = table.slice(table.lastIndexOf('.') + 1)
  return played.commits
    .filter(({ changes }) => changes.some((each) => each.table === table))
    .flatMap(({ place, statements }) => {
      // A trigger or a function can write a table that no statement names.
      const naming = statements.filter(({ name }) => name.split(/\W+/).includes(word))
      return naming.length > 0 ? naming : [place]
    })
}

function listCalls({ actual, expected }: Difference): readonly string[] {
  return [...actual, ...expected].map((row) => String(row['call']))
}

function isVendor({ rows }: Played, table: string): boolean {
  return table.endsWith(VENDOR_SUFFIX) && !rows.has(table)
}
