/**
 * Finds two transactions or two events whose order made the difference.
 *
 * A race is a read-write dependency (Adya, "Weak Consistency", 1999): one transaction read before
 * another committed a change to the same table, and then wrote. Parameters stand in for rows, so the
 * comparison with the passing run has to remove the harmless ones.
 */
import {
  type Evidence,
  type Finding,
  listWords,
  lookAt,
  mayShareRows,
  ownerOf,
  quote,
  siteOf,
} from './evidence.ts'
import type { History, Statement } from './history.ts'

/** `write` followed `read`, which did not see `missed`. */
export interface Race {
  readonly read: Statement
  readonly missed: Statement
  readonly write: Statement
}

/** Only this many of a run's last changes are compared with each other. */
const CHANGES_MAX = 400

const LOCKS_ROWS = /\bfor\s+(?:no\s+key\s+)?(?:update|share)\b/i

/** Finds a write that is based on a read which another transaction had made stale. */
export function findRace(evidence: Evidence): (Finding & { readonly race: Race }) | undefined {
  const { failing, passing, without, passedAtUs } = evidence
  // If clients that take turns fail too, only the commit that broke an invariant is evidence.
  if (passedAtUs === undefined && (without === undefined || without === 'the last client'))
    return undefined
  const signatureOf = ({ read, missed }: Race): string => `${siteOf(read)} ${siteOf(missed)}`
  const harmless = new Set(passing && listRaces(passing, evidence).map(signatureOf))
  const races = listRaces(failing, evidence).filter((each) => !harmless.has(signatureOf(each)))
  const race =
    races.findLast(({ write }) => write.committedAtUs >= (passedAtUs ?? 0)) ??
    (without === 'overlapping clients' ? races.at(-1) : undefined)
  if (race === undefined) return undefined
  const { read, missed, write } = race
  const other = ownerOf(missed) === ownerOf(write) ? 'another run of it' : ownerOf(missed)
  const next = siteOf(write) === siteOf(missed) ? 'that too' : quote(write)
  const consequence = read === write ? '' : `, and then ran ${next}`
  const text = `${ownerOf(write)}: it ran ${quote(read)} before ${other} committed ${siteOf(missed) === siteOf(read) ? 'the same statement' : quote(missed)}${consequence}`
  return { ...lookAt(text, read, missed, write), race }
}

/** Lists the races of a run, including harmless ones. */
export function listRaces(
  { statements, changes: all }: History,
  { isChecked }: Evidence,
): readonly Race[] {
  const changes = all.slice(-CHANGES_MAX)
  const transactions = Map.groupBy(statements, ({ transaction }) => transaction)
  const isReadOnly = ({ transaction }: Statement): boolean =>
    transactions.get(transaction)?.every(({ writes }) => writes.length === 0) === true
  const separateReads = Map.groupBy(statements.filter(isReadOnly), unitOf)
  const findSeparateRead = (write: Statement): Statement | undefined =>
    separateReads
      .get(unitOf(write))
      ?.findLast((read) => read.atUs < write.atUs && isChangedBy(read, write))
  return changes.filter(isChecked).flatMap((write) => {
    const earlier = changes.filter(
      (each) => each.transaction !== write.transaction && each.committedAtUs <= write.committedAtUs,
    )
    const own = (transactions.get(write.transaction) ?? []).filter(({ atUs }) => atUs <= write.atUs)
    const within = own.flatMap((read) =>
      earlier
        .filter((missed) => read.startedAtUs < missed.committedAtUs && isChangedBy(read, missed))
        .filter((missed) => transactions.get(missed.transaction)?.some(isChecked))
        .map((missed) => ({ read, missed, write })),
    )
    // Across transactions, it counts only if two runs of the same code read the same state.
    const read = findSeparateRead(write)
    const missed = earlier.findLast((each) => {
      if (read === undefined || siteOf(each) !== siteOf(write) || each.committedAtUs <= read.atUs)
        return false
      const others = separateReads.get(unitOf(each)) ?? []
      return others.some(
        (other) => other !== read && other.atUs < each.atUs && isSameRead(other, read),
      )
    })
    return within.length > 0 ? within.slice(0, 1) : read && missed ? [{ read, missed, write }] : []
  })
}

/** A program's statements name no request, so its whole process counts as one. */
function unitOf({ database, traceId, process }: Statement): string {
  return `${database} ${traceId ?? process}`
}

function isSameRead(one: Statement, other: Statement): boolean {
  return (
    siteOf(one) === siteOf(other) &&
    one.values.join() === other.values.join() &&
    one.result === other.result
  )
}

/** True if a read may have had another result after this change. */
function isChangedBy(read: Statement, change: Statement): boolean {
  // PostgreSQL reads a locked row again. That does not apply to the rows of a subquery.
  const isLocked = LOCKS_ROWS.test(read.text) && read.reads.length === 1 && read.rowCount > 0
  const hasWaitedForIt =
    read.startedAtUs < change.committedAtUs && change.committedAtUs <= read.atUs
  if (isLocked || !read.reads.some((table) => change.writes.includes(table))) return false
  if (!hasWaitedForIt && !mayShareRows(read, change)) return false
  const columns = listAssigned(change, /(\w+)"?\s*=/g)
  if (columns === undefined || read.text.includes('*')) return true
  const words = listWords(read.text)
  return columns.some((column) => words.has(column))
}

/** Returns the columns of the assignments that match, or `undefined` unless the statement is an UPDATE. */
function listAssigned({ text }: Statement, assignment: RegExp): readonly string[] | undefined {
  const [, list] = /^\s*update\b.*?\bset\b(.*?)(?:\bwhere\b|$)/is.exec(text) ?? []
  return list === undefined
    ? undefined
    : Array.from(list.matchAll(assignment), ([, column = '']) => column.toLowerCase())
}

/** Finds two handlers that set the same column, and in the opposite order in the passing run. */
export function findOverwrite(evidence: Evidence): Finding | undefined {
  const usual = evidence.passing === undefined ? [] : listOverwrites(evidence.passing, evidence)
  const isUsual = (earlier: Statement, later: Statement): boolean =>
    usual.some(
      ({ first, last }) => siteOf(first) === siteOf(earlier) && siteOf(last) === siteOf(later),
    )
  const found = listOverwrites(evidence.failing, evidence).findLast(
    ({ first, last }) => isUsual(last, first) && !isUsual(first, last),
  )
  if (found === undefined) return undefined
  const { first, last } = found
  return lookAt(
    `${ownerOf(last)}: its ${quote(last)} overwrote what ${ownerOf(first)} had stored with ${quote(first)}. In the passing run, they commit in the opposite order`,
    last,
    first,
  )
}

function listOverwrites({ changes }: History, { isChecked }: Evidence) {
  const updates = changes
    .slice(-CHANGES_MAX)
    .filter(isChecked)
    .map((write) => ({ write, columns: listAssigned(write, /(\w+)"?\s*=\s*[$']/g) ?? [] }))
  return updates.flatMap(({ write: last, columns }, index) =>
    updates
      .slice(0, index)
      .filter((each) => each.columns.some((column) => columns.includes(column)))
      .map(({ write: first }) => ({ first, last }))
      .filter(
        ({ first }) =>
          ownerOf(first) !== ownerOf(last) &&
          first.writes[0] === last.writes[0] &&
          mayShareRows(first, last),
      ),
  )
}

/** Finds a read between the commits of two inserts that were committed in the opposite order. */
export function findLateCommit(evidence: Evidence): Finding | undefined {
  const { insert, read } = findNewSkip(evidence, 'atUs') ?? {}
  if (insert === undefined || read === undefined) return undefined
  return lookAt(
    `${ownerOf(insert)}: its ${quote(insert)} was committed after a later one, so ${quote(read)} saw the later row without the earlier one`,
    insert,
    read,
  )
}

/** Like `findLateCommit`, for inserts that are in order, but whose transactions began in the opposite one. */
export function findLateTimestamp(evidence: Evidence): Finding | undefined {
  const { insert, read } = findNewSkip(evidence, 'beganAtUs') ?? {}
  if (insert === undefined || read === undefined) return undefined
  return lookAt(
    `${ownerOf(read)}: ${quote(read)} saw a row before one with an earlier now() was committed by ${quote(insert)}`,
    read,
    insert.location,
  )
}

type Order = 'atUs' | 'beganAtUs'

function findNewSkip(evidence: Evidence, order: Order): ReturnType<typeof findSkippedInsert> {
  const { failing, passing, without } = evidence
  if (passing === undefined || without === 'the last client') return undefined
  return findSkippedInsert(passing, evidence, order)
    ? undefined
    : findSkippedInsert(failing, evidence, order)
}

function findSkippedInsert(
  { statements, changes }: History,
  { isChecked }: Evidence,
  order: Order,
): { readonly insert: Statement; readonly read: Statement } | undefined {
  const inserts = changes
    .filter((each) => isChecked(each) && /^\s*insert\b/i.test(each.text))
    .slice(-CHANGES_MAX)
  const cursors = statements.filter(
    ({ text, writes, rowCount }) => writes.length === 0 && rowCount > 0 && />=?\s*\$\d/.test(text),
  )
  for (const insert of inserts) {
    const later = inserts.find(
      (each) => siteOf(each) === siteOf(insert) && each[order] > insert[order],
    )
    const read = cursors.find(
      ({ database, reads, atUs }) =>
        database === insert.database &&
        reads.some((table) => insert.writes.includes(table)) &&
        atUs > (later?.committedAtUs ?? Infinity) &&
        atUs < insert.committedAtUs,
    )
    if (read !== undefined) return { insert, read }
  }
  return undefined
}

/** Finds two events that changed the same rows in the opposite order of their emission. */
export function findReorderedEvents(evidence: Evidence): Finding | undefined {
  const { failing, passing } = evidence
  const found = listReorderings(failing, evidence).at(-1)
  if (found === undefined || passing === undefined || listReorderings(passing, evidence).length > 0)
    return undefined
  const { edge, event, write } = found
  return lookAt(
    `the edge ${edge}: ${ownerOf(write)} ran ${quote(write)} for an older ${event} event after a newer event had changed the same data. Only events with the same ordering key are delivered in order`,
    edge,
    write,
  )
}

function listReorderings({ telemetry, changes }: History, { isChecked }: Evidence) {
  const emitted = new Map(
    telemetry.filter(({ type }) => type === 'event.emitted').map(({ id }, index) => [id, index]),
  )
  const byTrace = Map.groupBy(
    changes.slice(-CHANGES_MAX).filter(isChecked),
    ({ traceId }) => traceId,
  )
  const handled = telemetry
    .filter(({ type, duplicate }) => type === 'event.consumed' && duplicate === false)
    .flatMap(({ edge = '', event = '', id, traceId }) => {
      const isOwn = ({ operation = '' }: Statement): boolean =>
        operation.startsWith(`${edge.split('>')[1]}<`) && operation.endsWith(event)
      const own = byTrace.get(traceId)?.filter(isOwn) ?? []
      return own.map((write) => ({ edge, event, write, position: emitted.get(id) ?? Infinity }))
    })
  return handled.filter(({ write, position }) =>
    handled.some(
      (other) =>
        other.position > position &&
        other.write.committedAtUs < write.committedAtUs &&
        other.write.writes.some((table) => write.writes.includes(table)) &&
        mayShareRows(other.write, write),
    ),
  )
}
