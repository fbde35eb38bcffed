/**
 * Queries over the trace of a failing run, which the root-cause heuristics use as evidence.
 *
 * An invariant fails because of rows that something wrote, so most queries look at writes to the
 * tables that the invariant read: which request was handled twice and wrote both times, which one
 * wrote last, and which transaction wrote based on a stale read.
 *
 * Invariants:
 *   L1. A query reports only what the trace contains. If it needs a comparison, it uses the closest
 *       passing run.
 */
const RACE_TRACE_DETAIL = ''
import type { TraceStep } from '../../kernel/trace.ts'
import { EVENTS_PATH, INBOX_TABLE } from 'holdfast/internal'
import { nameRequest } from '../report/message-text.ts'
import { calleeOf, edgeOf, openExchangesAt, servedExchange, statementsOf } from './attribution.ts'

/** A request that was handled more than once with the same body. */
export interface RepeatedRequest {
  /** For example, `orders>payments`. */
  readonly edge: string
  /** For example, `POST /charges`. */
  readonly request: string
  /** One ID for each time that it was handled, such as `orders>payments#4`. */
  readonly exchanges: readonly string[]
}

/**
 * An `always` invariant is checked after each commit, so only a race this recent can explain its
 * failure.
 */
const RACE_WINDOW_US = 100_000

/** Matches a statement that changes rows, and captures the table. */
const WRITE_STATEMENT =
  /\b(?:insert\s+into|update|delete\s+from|merge\s+into)\s+(?:only\s+)?"?([\w.]+)/i

/**
 * These match the idempotency key of a request, and the statement with which an inbox claims a key.
 */
const IDEMPOTENCY_KEY = / key \w+$/
const INBOX_CLAIM = `insert into ${INBOX_TABLE} `

/** Matches an error in a service's log. */
const ERROR_EVENT = /^type=error operation=(\S+) .*?\berror=(.*) traceId=(\w+)$/s

/** These match a completed call, and a successful response that was not replayed. */
const CALL_COMPLETED =
  /^type=call\.completed edge=(\S+) outcome=(\S+) .*\bdegraded=(\S+) .*\btraceId=(\S+)/
const REQUEST_SUCCEEDED =
  /^type=request\.completed operation=(\S+) .*\bstatus=2\d\d .*\breplayed=false .*\btraceId=(\S+)/

/** Matches read-only requests, which are safe to repeat. */
const READ_ONLY_REQUEST = /^(?:GET|HEAD|OPTIONS) /

/** The maximum length of a statement quoted in an explanation. */
const STATEMENT_LENGTH_MAX = 48

/** Finds the requests that may have side effects and were handled more than once. */
export function findRepeatedRequests(steps: readonly TraceStep[]): readonly RepeatedRequest[] {
  const sent = new Map<string, string>()
  const served = new Map<string, string[]>()
  const databases = new Set(
    steps.filter(({ detail }) => detail.startsWith(INBOX_CLAIM)).map(({ source }) => source),
  )
  const known = new Set<string>()
  for (const step of steps) {
    const { source, kind, detail } = step
    if (kind === 'send' && !READ_ONLY_REQUEST.test(detail)) sent.set(source, detail)
    const exchange = servedExchange(step)
    const request = exchange && sent.get(exchange)
    if (exchange === undefined || request === undefined) continue
    // A callee with an inbox deduplicates requests that have the same idempotency key.
    const isKeyed =
      IDEMPOTENCY_KEY.test(request) && databases.has(`db:${calleeOf(edgeOf(exchange))}`)
    const signature = `${edgeOf(exchange)} ${request}`
    if (isKeyed && known.has(signature)) continue
    known.add(signature)
    const key = signature.replace(IDEMPOTENCY_KEY, '')
    served.set(key, [...(served.get(key) ?? []), exchange])
  }
  return [...served].flatMap(([key, exchanges]) => {
    const [edge = '', ...words] = key.split(' ')
    // The remaining words are the length and the hash of the body.
    const request = words.slice(0, 2).join(' ')
    // The inbox of a declared service deduplicates events.
    const isHarmless = exchanges.length === 1 || request.endsWith(EVENTS_PATH)
    return isHarmless ? [] : [{ edge, request, exchanges }]
  })
}

/**
 * Returns true if the copies of a request ran the same write more than once, and the run has more
 * writes in the callee's database than the passing run.
 */
export function isHarmful(
  repeated: RepeatedRequest,
  failing: readonly TraceStep[],
  passing: readonly TraceStep[],
): boolean {
  const database = `db:${calleeOf(repeated.edge)}`
  const isRelevant = createRelevantChangeFilter(failing)
  const endUs = violationTimeUs(failing)
  const count = (steps: readonly TraceStep[]): number =>
    steps.filter((step) => step.source === database && step.atUs <= endUs && isRelevant(step))
      .length
  return count(failing) > count(passing) && findRepeatedWrite(repeated, failing) !== undefined
}

/** Quotes the write that the copies of a request ran more than once, if there is one. */
export function findRepeatedWrite(
  { exchanges }: RepeatedRequest,
  steps: readonly TraceStep[],
): string | undefined {
  const writes = statementsOf(steps, exchanges, createRelevantChangeFilter(steps))
  const repeats = [...Map.groupBy(writes, statementKey).values()].find(({ length }) => length > 1)
  return repeats?.[0] && quoteStatement(repeats[0])
}

/** Returns the idempotency keys of the copies of a request, with `undefined` for a copy without one. */
export function keysOf(
  { exchanges }: RepeatedRequest,
  steps: readonly TraceStep[],
): ReadonlySet<string | undefined> {
  return new Set(exchanges.map((each) => findSent(steps, each)?.info?.idempotencyKey))
}

/** Says which idempotency keys the copies of a request had. */
export function describeKeys(repeated: RepeatedRequest, steps: readonly TraceStep[]): string {
  const keys = keysOf(repeated, steps)
  const [first] = keys
  if (keys.size > 1) return 'with different idempotency keys'
  return first === undefined ? 'without an idempotency key' : `with the idempotency key ${first}`
}

/** Returns true if the callee of this edge has a database. */
export function hasDatabase(steps: readonly TraceStep[], edge: string): boolean {
  return steps.some(({ source, kind }) => kind === 'sql' && source === `db:${calleeOf(edge)}`)
}

/**
 * Describes the last write to a table that the invariant read or, if it read none, to any table.
 * It names the handler or the request only if the trace shows which one it was.
 */
export function describeLastWrite(steps: readonly TraceStep[]): string | undefined {
  const [isRelevant, endUs] = [createRelevantChangeFilter(steps), violationTimeUs(steps)]
  const index = steps.findLastIndex((step) => step.atUs <= endUs && isRelevant(step))
  const write = steps[index]
  if (write === undefined) return undefined
  const [exchange, another] = openExchangesAt(steps, index)
  const request =
    exchange === undefined || another !== undefined ? undefined : describeExchange(steps, exchange)
  const operation = write.info?.operation
  const origin =
    operation === undefined
      ? `in ${write.source}${request === undefined ? '' : `, during ${request}`}`
      : `in ${operation}`
  const scope = steps.some(({ kind }) => kind === 'read')
    ? 'to the tables that this invariant read'
    : 'before the failure'
  return `the last write ${scope}, ${quoteStatement(write)} ${origin}`
}

/**
 * Describes the read that was stale when a program made its last write: concurrent requests ran it,
 * and the same write then ran twice with no read of its table in between.
 *
 * A program's statements do not name their request, so the read is identified only by its text.
 * Races between transactions are found by `findRace`.
 */
export function describeStaleRead(steps: readonly TraceStep[]): string | undefined {
  const [isRelevant, endUs] = [createRelevantChangeFilter(steps), violationTimeUs(steps)]
  const end = steps.findLastIndex((step) => step.atUs <= endUs && isRelevant(step))
  const write = steps[end]
  if (write === undefined || write.info?.operation !== undefined) return undefined
  const [, table] = WRITE_STATEMENT.exec(write.detail) ?? []
  const readsTable = new RegExp(`^select\\b.*\\b(?:from|join)\\s+"?${table}\\b`, 'i')
  const before = steps.slice(0, end)
  const index = before.findLastIndex(
    ({ source, kind, detail }) =>
      kind === 'sql' && source === write.source && readsTable.test(detail),
  )
  const read = steps[index]
  if (read === undefined || openExchangesAt(steps, index).length < 2) return undefined
  const isRepeated = before
    .slice(0, index)
    .some((step) => statementKey(step) === statementKey(read))
  const isOvertaken = before
    .slice(index)
    .some((step) => isRelevant(step) && statementKey(step) === statementKey(write))
  return isRepeated && isOvertaken ? quoteStatement(read) : undefined
}

/** Describes the request that was handled last, such as `POST /charges on orders>payments`. */
export function describeLastRequest(steps: readonly TraceStep[]): string | undefined {
  const exchange = steps.map(servedExchange).findLast((each) => each !== undefined)
  return exchange && describeExchange(steps, exchange)
}

/** Returns the write or commit after which this fault broke the database connection. */
export function findInterruptedStatement(
  steps: readonly TraceStep[],
  fault: string,
): string | undefined {
  const [, database] = /:after (\S+)#\d+$/.exec(fault) ?? []
  const index = steps.findIndex(({ kind, detail }) => kind === 'fault' && detail === fault)
  if (database === undefined || index < 0) return undefined
  const interrupted = steps
    .slice(0, index)
    .findLast(({ source, kind }) => kind === 'sql' && source === `db:${database}`)
  const hasEffect =
    interrupted !== undefined && /^commit\b|^(?!.*\bhf\.).* -> [1-9]/i.test(interrupted.detail)
  return hasEffect && !/^select\b/i.test(interrupted.detail)
    ? quoteStatement(interrupted)
    : undefined
}

/** Returns the statement that this fault delayed, if it is a `slow-statement` fault. */
export function findSlowStatement(steps: readonly TraceStep[], fault: string): string | undefined {
  const [, arrival, database] = /^slow-statement:((\S+)#\d+)$/.exec(fault) ?? []
  const index = steps.findIndex(
    ({ kind, detail }) => kind === 'event' && detail === `statement ${arrival}`,
  )
  if (arrival === undefined || index < 0) return undefined
  const found = steps
    .slice(index)
    .find(({ source, kind }) => kind === 'sql' && source === `db:${database}`)
  return found && quoteStatement(found)
}

/** Returns the application's last write before this fault in the affected database. */
export function findLastWriteBefore(
  steps: readonly TraceStep[],
  fault: string,
): string | undefined {
  const [, database] = /:(\S+)#\d+$/.exec(fault) ?? []
  const index = steps.findIndex(({ kind, detail }) => kind === 'fault' && detail === fault)
  const found = steps
    .slice(0, Math.max(index, 0))
    .findLast(
      ({ source, kind, detail }) =>
        kind === 'sql' &&
        source === `db:${database}` &&
        WRITE_STATEMENT.test(detail) &&
        !/\bhf\./.test(detail),
    )
  return found && quoteStatement(found)
}

/** Finds the last write by a transaction whose reads had been made stale by another transaction. */
export function findRace(
  steps: readonly TraceStep[],
): { readonly database: string; readonly statement: string } | undefined {
  const end = steps.find(({ kind }) => kind === 'violation')
  const sinceUs = end?.detail.startsWith('always:') === true ? end.atUs - RACE_WINDOW_US : 0
  const index = steps.findLastIndex(
    ({ atUs, kind, detail }) =>
      kind === 'engine' && detail === RACE_TRACE_DETAIL && atUs >= sinceUs,
  )
  const database = steps[index]?.source
  const write = steps.slice(index).find(({ source, kind }) => kind === 'sql' && source === database)
  if (database === undefined || write === undefined) return undefined
  return { database, statement: quoteStatement(write) }
}

/** Finds the logged error for the trace ID that a violation's detail mentions. */
export function findLoggedError(
  steps: readonly TraceStep[],
  violationDetail: string,
): { readonly operation: string; readonly error: string } | undefined {
  const [, trace] = /\bat trace (\w+)/.exec(violationDetail) ?? []
  for (const { kind, detail } of trace === undefined ? [] : steps) {
    const [, operation = '', error = '', traceId] =
      (kind === 'telemetry' && ERROR_EVENT.exec(detail)) || []
    if (traceId === trace) return { operation, error }
  }
  return undefined
}

/**
 * Finds the last write that changed no rows, although it always changes some in the passing run.
 */
export function findNoOpWrite(
  failing: readonly TraceStep[],
  passing: readonly TraceStep[],
): { readonly database: string; readonly statement: string } | undefined {
  const [isRelevant, endUs] = [createRelevantWriteFilter(failing), violationTimeUs(failing)]
  const [changed, unchanged] = [/ -> [1-9]/, / -> 0\b/].map(
    (outcome) =>
      new Set(
        passing.filter((step) => isRelevant(step) && outcome.test(step.detail)).map(statementKey),
      ),
  )
  const found = failing.findLast(
    (step) =>
      step.atUs <= endUs &&
      isRelevant(step) &&
      / -> 0\b/.test(step.detail) &&
      changed?.has(statementKey(step)) === true &&
      unchanged?.has(statementKey(step)) === false,
  )
  return found && { database: found.source, statement: quoteStatement(found) }
}

/**
 * Finds a call that ended with an unknown outcome in a handler that nevertheless returned success.
 */
export function findIgnoredUnknownOutcome(
  steps: readonly TraceStep[],
): { readonly edge: string; readonly operation: string } | undefined {
  const open = new Map<string, string>()
  for (const { kind, detail } of steps) {
    const [, edge = '', outcome = '', degraded, trace = ''] =
      (kind === 'telemetry' && CALL_COMPLETED.exec(detail)) || []
    const call = `${trace} ${edge}`
    if (outcome === 'unknown' && degraded === 'undefined') open.set(call, edge)
    else open.delete(call)
    const [, operation = '', traceId = ''] =
      (kind === 'telemetry' && REQUEST_SUCCEEDED.exec(detail)) || []
    const found = [...open].find(
      ([each]) => operation !== '' && each.startsWith(`${traceId} `),
    )?.[1]
    if (found?.startsWith(`${operation.split('.', 1)[0]}>`) === true)
      return { edge: found, operation }
  }
  return undefined
}

/**
 * Returns true if the callee handled the request successfully but the caller never received the
 * response.
 */
export function wasResponseLost(steps: readonly TraceStep[], exchange: string): boolean {
  const exchangeSteps = steps.filter(({ source }) => source === exchange)
  const isDone = exchangeSteps.some(
    ({ kind, detail }) => kind === 'response' && detail.startsWith('2'),
  )
  return (
    isDone &&
    !exchangeSteps.some(({ kind, detail }) => kind === 'end' && detail.startsWith('received 2'))
  )
}

/** Names the request of an exchange, such as `POST /charges` or `event orders.paid`. */
export function requestOf(steps: readonly TraceStep[], exchange: string): string {
  const sent = findSent(steps, exchange)
  return sent === undefined ? 'a request' : nameRequest(sent)
}

function findSent(steps: readonly TraceStep[], exchange: string): TraceStep | undefined {
  return steps.find(({ source, kind }) => kind === 'send' && source === exchange)
}

function violationTimeUs(steps: readonly TraceStep[]): number {
  return steps.find(({ kind }) => kind === 'violation')?.atUs ?? Infinity
}

function describeExchange(steps: readonly TraceStep[], exchange: string): string {
  return `${requestOf(steps, exchange)} on ${edgeOf(exchange)}`
}

/**
 * Returns a predicate for writes that changed rows in a table that the failed invariant read, or in
 * any application table if it read none.
 */
function createRelevantChangeFilter(steps: readonly TraceStep[]): (step: TraceStep) => boolean {
  const isRelevant = createRelevantWriteFilter(steps)
  return (step) => / -> [1-9]/.test(step.detail) && isRelevant(step)
}

/** Like `createRelevantChangeFilter`, but also accepts writes that changed no rows. */
function createRelevantWriteFilter(steps: readonly TraceStep[]): (step: TraceStep) => boolean {
  const reads = steps.filter(({ kind }) => kind === 'read')
  return ({ source, kind, detail }) => {
    if (kind !== 'sql') return false
    const [, table = 'hf.'] = WRITE_STATEMENT.exec(detail) ?? []
    if (table.startsWith('hf.')) return false
    const isTable = new RegExp(`\\b${table}\\b`, 'i')
    return (
      reads.length === 0 ||
      reads.some((read) => read.source === source && isTable.test(read.detail))
    )
  }
}

/** Identifies a statement by its database and its text, without the result. */
function statementKey({ source, detail }: TraceStep): string {
  return `${source} ${detail.replace(/ -> .*$/, '')}`
}

/** Returns the start of a statement in backticks, followed by its source location if it is known. */
function quoteStatement({ detail, info }: TraceStep): string {
  const text = detail.replace(/ -> .*$/, '').trim()
  const start =
    text.length > STATEMENT_LENGTH_MAX ? `${text.slice(0, STATEMENT_LENGTH_MAX).trimEnd()}…` : text
  return `\`${start}\`${info?.location === undefined ? '' : ` (${info.location})`}`
}
