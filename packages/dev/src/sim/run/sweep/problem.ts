/**
 * Describes what is wrong with a run, and where the user's code has caused it.
 */
import { type Difference, formatDifferences, formatValue } from '../../checks/data/compare.ts'
import { formatAllowLine, nameDifference } from '../../checks/verdict/allow.ts'
import { VENDOR_SUFFIX } from './differences.ts'
import type { Disturbance } from './disturbances.ts'
import type { Place } from './place.ts'
import type { Played, Sent } from './play.ts'
import { formatStatus, lastReply } from './reply.ts'
import type { VendorCall } from './vendor-calls.ts'

/** What is wrong with a run. */
export interface Problem {
  readonly detail: string
  readonly evidence: readonly string[]
  /** A problem is listed under an earlier one that has all of its symptoms. @defaultValue `[detail]` */
  readonly symptoms?: readonly string[]
  /** The calls and statements that have made the wrong result, or that should have made the right one. */
  readonly sites?: readonly Site[]
}

/** A problem with the names of the calls that were repeated. */
export interface Repeat extends Required<Problem> {
  readonly calls: readonly string[]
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

/** The name by which `allow.races` refers to the responses. */
export const RESPONSES = 'responses'

const SITES_MAX = 5

const LIST = new Intl.ListFormat('en')

/** Describes a result that is none of the right ones. */
export function describeDifference(disturbance: Disturbance, comparison: Comparison): Problem {
  const { kind, plan, operations } = disturbance
  const { actual, reference, differences } = comparison
  const isRace = plan.at?.fault === 'hold'
  const rows = differences.map(({ table }) => table).filter((table) => !isVendor(actual, table))
  const vendors = differences
    .filter(({ table }) => isVendor(actual, table))
    .map(({ table }) => table.slice(0, -VENDOR_SUFFIX.length))
  const subjects = [
    ...(rows.length > 0 ? [`the rows of ${LIST.format(rows)}`] : []),
    ...(vendors.length > 0 ? [`the effects at ${LIST.format(vendors)}`] : []),
  ]
  const calls = differences.filter(({ table }) => isVendor(actual, table)).flatMap(listCalls)
  const data = differences
    .filter(({ table }) => !isVendor(actual, table))
    .flatMap(({ table, columns = [] }) =>
      columns.length === 0 ? table : columns.map((column) => `${table}.${column}`),
    )
  const raced = differences.length === 0 ? [RESPONSES] : [...data, ...calls]
  const isLeftover =
    ['fault', 'abandon'].includes(kind) && reference.sent.length < actual.sent.length
  const names = isLeftover ? { leftovers: [...data, ...calls] } : { data, calls }
  const partial = kind === 'abandon' || isLeftover ? ' from both everything and nothing' : ''
  const comparedTo = isRace ? ' from those of every serial order' : partial
  return {
    detail: `${subjects.join(' and ') || 'the responses'} differ${comparedTo}`,
    symptoms: listSymptoms(disturbance, comparison),
    evidence: [
      ...formatRequests(disturbance, comparison),
      ...formatDifferences(differences),
      formatAllowLine(
        disturbance.isRace === true
          ? { races: raced.map((each) => nameDifference(operations, each)) }
          : names,
      ),
    ],
    sites: listSites(disturbance, comparison),
  }
}

/** Describes calls that have taken effect more often than in any right result. */
export function describeRepeat(
  disturbance: Disturbance,
  comparison: Comparison,
  repeated: readonly VendorCall[],
): Repeat {
  const { kind, plan, operations } = disturbance
  const { actual } = comparison
  const calls = [...new Set(repeated.map(({ name }) => name))]
  const vendors = new Set(repeated.map(({ vendor }) => vendor))
  const differences = comparison.differences.filter((each) =>
    listCalls(each).some((call) => calls.includes(call)),
  )
  const needsKey = actual.sent
    .slice(plan.until)
    .some(
      ({ request, replies }) => !request.isIdempotent && (kind === 'repeat' || replies.length > 1),
    )
  const advice = repeated.map(({ key }) =>
    key === undefined
      ? 'The call has no idempotency key. Send one that a retry does not change. ' +
        'If the vendor ignores a repeat anyway, give its fake a `state`.'
      : 'The calls have different idempotency keys. Derive the key from something that a retry does not change.',
  )
  const subject = `${LIST.format(calls)} ${calls.length === 1 ? 'is' : 'are'}`
  return {
    calls,
    detail: `the effects at ${LIST.format(vendors)} differ, because ${subject} repeated`,
    symptoms: repeated.map(({ name, place }) =>
      nameDifference(operations, `repeats ${name} at ${place.findLine()}`),
    ),
    evidence: [
      ...formatRequests(disturbance, comparison),
      ...formatDifferences(differences),
      ...new Set(advice),
      ...(needsKey ? ['The request has no key either, so the client has to send one.'] : []),
      formatAllowLine(
        disturbance.isRace === true
          ? { races: calls.map((each) => nameDifference(operations, each)) }
          : { calls },
      ),
    ],
    sites: repeated.slice(0, SITES_MAX).map(({ place }) => ({ played: actual, place })),
  }
}

/** Describes a run that has repeated a call and has another problem too. */
export function combineProblems(repeat: Repeat, other: Problem): Problem {
  return {
    detail: `${repeat.detail}, and ${other.detail}`,
    symptoms: [...repeat.symptoms, ...(other.symptoms ?? [other.detail])],
    evidence: [...repeat.evidence, 'Apart from that:', ...other.evidence],
    sites: [...repeat.sites, ...(other.sites ?? [])],
  }
}

/**
 * A row too many or too few is one symptom, whichever failure has caused it. A wrong value also counts by the kind of
 * disturbance, because one route can both drop a webhook and apply an outdated one.
 */
function listSymptoms(
  disturbance: Disturbance,
  { actual, differences }: Comparison,
): readonly string[] {
  const { kind, plan } = disturbance
  const race = plan.at?.fault === 'hold' ? 'race ' : ''
  const symptoms = differences.flatMap((difference) => {
    const { table, columns } = difference
    const isExtra = difference.actual.length > difference.expected.length
    if (isVendor(actual, table))
      return listCalls(difference).map((call) => `${race || kind} ${call}`)
    if (columns === undefined) return `${race}${isExtra ? 'adds to' : 'lacks'} ${table}`
    return columns.map(
      (column) => `${race || (kind === 'abandon' ? 'fault' : kind)} ${table}.${column}`,
    )
  })
  return (symptoms.length > 0 ? symptoms : [`${race}${differences[0]?.table}`]).map((each) =>
    nameDifference(disturbance.operations, each),
  )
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

function formatRequests(disturbance: Disturbance, comparison: Comparison): readonly string[] {
  const { plan } = disturbance
  const first =
    findFirstRequest(disturbance, comparison) ?? Math.max(0, comparison.actual.sent.length - 3)
  const [before = [], after = []] = [comparison.reference, comparison.actual].map(({ sent }) =>
    sent.slice(first).map(formatSent),
  )
  const plain =
    before.length === 0 && after.length > 0 ? 'Without the request (-)' : 'Undisturbed (-)'
  const title = plan.at?.fault === 'hold' ? 'In the closest serial order (-)' : plain
  if (String(before) !== String(after)) return [`${title}:`, ...before, 'Disturbed (+):', ...after]
  // That a disturbed request has got its usual response is often the bug.
  const responses =
    comparison.actual.disturbed?.phase === 'request' ? ['In both runs:', ...after] : []
  return [...responses, `${title}, and disturbed (+):`]
}

/** Returns the position of the first request that takes part in a disturbance. A deploy concerns all of them. */
function findFirstRequest(
  { kind, plan }: Disturbance,
  { reference }: Comparison,
): number | undefined {
  return plan.until ?? (kind === 'webhook' ? reference.sent.length : undefined)
}

/** Lists the latest places that have written what differs, in either run. */
function listSites(disturbance: Disturbance, comparison: Comparison): readonly Site[] {
  const { actual, reference, differences } = comparison
  const first = findFirstRequest(disturbance, comparison) ?? 0
  const sites = differences.flatMap((difference) =>
    [actual, reference].flatMap((played) =>
      listWriters(played, difference)
        .filter(({ request }) => request >= first)
        .map((place) => ({ played, place }))
        .toReversed(),
    ),
  )
  const byName = Map.groupBy([...findRival(actual), ...sites], ({ place }) => place.name)
  return [...byName.values()].flatMap((own) => own.slice(0, 1)).slice(0, SITES_MAX)
}

/** Returns the last place that the other request of a race has reached before the held one went on. */
function findRival(played: Played): readonly Site[] {
  const { plan, places, releasedAtUs } = played
  const last = places.findLast(
    ({ atUs, phase }) => phase === 'request' && atUs < (releasedAtUs ?? 0),
  )
  return plan.at?.arrival === undefined || last === undefined ? [] : [{ played, place: last }]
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
