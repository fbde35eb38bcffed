/**
 * What can be read off the trace of a failing run about where it went wrong.
 *
 * Intuition: a sentence that is not true is not true of rows, and somebody wrote them. So the clues are the
 * writes to the tables that the sentence had read: which request was served twice and wrote each time, who
 * wrote last, and which transaction wrote what it had decided before others wrote.
 *
 * Invariants:
 *   L1. A clue is a fact of the trace. What needs a comparison is compared with the nearest run that passes.
 */
import { RACE } from '../database/interleaver.ts'
import type { Step } from '../trace.ts'
import { EVENTS_PATH } from 'holdfast/internal'

/** A request that was served more than once, with one and the same body. */
export interface Repeated {
  /** `orders>payments`. */
  readonly edge: string
  /** `POST /charges`. */
  readonly request: string
  /** Each time that it was served: `orders>payments#4`. */
  readonly exchanges: readonly string[]
}

/** What is looked at after each commit is broken by a race that is no longer ago than this, in µs. */
const RACE_US = 100_000

/** A statement that changes rows, and the table. */
const WRITES = /\b(?:insert\s+into|update|delete\s+from|merge\s+into)\s+(?:only\s+)?"?([\w.]+)/i

/** How a request says under which key it is one with others, and how an inbox takes note of one. */
const KEY = / key \w+$/
const CLAIMS = /^insert into hf\.inbox\b/i

/** What a service writes into its log. */
const FAILED = /^fact=failed work=(\S+) .*?\berror=(.*) traceId=(\w+)$/s

/** How a call ended for its caller, and an answer that says that all is done. */
const CALLED = /^fact=called edge=(\S+) ended=(\S+) .*\bdegraded=(\S+) .*\btraceId=(\S+)/
const SERVED_WELL =
  /^fact=served operation=(\S+) .*\bstatus=2\d\d .*\breplayed=false .*\btraceId=(\S+)/

/** Requests that only read are repeated without harm. */
const READS = /^(?:GET|HEAD|OPTIONS) /

/** Letters of a statement that fit into a sentence. */
const STATEMENT_MAX = 48

/** All requests that were served more than once, and were to change something. */
export function repeatedIn(steps: readonly Step[]): readonly Repeated[] {
  const sent = new Map<string, string>()
  const served = new Map<string, string[]>()
  const databases = new Set(steps.filter(({ detail }) => CLAIMS.test(detail)).map(({ who }) => who))
  const known = new Set<string>()
  for (const { who, kind, detail } of steps) {
    if (kind === 'send' && !READS.test(detail)) sent.set(who, detail)
    const exchange = kind === 'event' ? servedIn(detail) : undefined
    const request = exchange && sent.get(exchange)
    if (exchange === undefined || request === undefined) continue
    // Whoever has an inbox knows a key again.
    const isKeyed = KEY.test(request) && databases.has(`db:${calleeOf(edgeOf(exchange))}`)
    const whole = `${edgeOf(exchange)} ${request}`
    if (isKeyed && known.has(whole)) continue
    known.add(whole)
    const key = whole.replace(KEY, '')
    served.set(key, [...(served.get(key) ?? []), exchange])
  }
  return [...served].flatMap(([key, exchanges]) => {
    const [edge = '', ...words] = key.split(' ')
    // A request's last words are the length and the hash of its body.
    const request = words.slice(0, 2).join(' ')
    // The inbox of a declared service knows the events that it has had.
    const isHarmless = exchanges.length === 1 || request.endsWith(EVENTS_PATH)
    return isHarmless ? [] : [{ edge, request, exchanges }]
  })
}

/** True if the callee has a database in which the request wrote more than once, and more than it should. */
export function isHarmful(
  { edge, exchanges }: Repeated,
  failing: readonly Step[],
  passing: readonly Step[],
): boolean {
  const database = `db:${calleeOf(edge)}`
  const isOwn = writeThatMatters(failing)
  const endUs = endOf(failing)
  const count = (steps: readonly Step[]): number =>
    steps.filter((step) => step.who === database && step.atUs <= endUs && isOwn(step)).length
  const writing = exchanges.filter((exchange) =>
    servingOf(failing, exchange).some((step) => step.who === database && isOwn(step)),
  )
  return writing.length > 1 && count(failing) > count(passing)
}

/** True if the service that is asked on this edge has a database. */
export function hasDatabase(steps: readonly Step[], edge: string): boolean {
  return steps.some(({ who, kind }) => kind === 'sql' && who === `db:${calleeOf(edge)}`)
}

/** Who wrote last of what the sentence had read: a request, or else a statement. */
export function lastWrite(steps: readonly Step[]): string | undefined {
  const isOwn = writeThatMatters(steps)
  const index = steps.findLastIndex((step) => isOwn(step))
  const write = steps[index]
  if (write === undefined) return undefined
  return requestDuring(steps, index) ?? `${write.who}, where \`${statementIn(write)}\` ran`
}

/** `POST /charges on orders>payments`: the request that was served last. */
export function lastServed(steps: readonly Step[]): string | undefined {
  const last = steps.findLast(({ kind, detail }) => kind === 'event' && servedIn(detail))
  const exchange = last && servedIn(last.detail)
  return exchange && `${requestOf(steps, exchange)} on ${edgeOf(exchange)}`
}

/** The writing statement, or commit, after which the connection broke. */
export function statementStruck(steps: readonly Step[], fault: string): string | undefined {
  const [, database] = /:after (\S+)#\d+$/.exec(fault) ?? []
  const index = steps.findIndex(({ kind, detail }) => kind === 'fault' && detail === fault)
  if (database === undefined || index < 0) return undefined
  const struck = steps
    .slice(0, index)
    .findLast(({ who, kind }) => kind === 'sql' && who === `db:${database}`)
  const isOfUse = struck !== undefined && /^commit\b|^(?!.*\bhf\.).* -> [1-9]/i.test(struck.detail)
  return isOfUse && !/^select\b/i.test(struck.detail) ? statementIn(struck) : undefined
}

/** The statement that took long, if that is what this fault did. */
export function slowStatement(steps: readonly Step[], fault: string): string | undefined {
  const [, arrival, database] = /^slow-statement:((\S+)#\d+)$/.exec(fault) ?? []
  const index = steps.findIndex(
    ({ kind, detail }) => kind === 'event' && detail === `statement ${arrival}`,
  )
  if (arrival === undefined || index < 0) return undefined
  const found = steps
    .slice(index)
    .find(({ who, kind }) => kind === 'sql' && who === `db:${database}`)
  return found && statementIn(found)
}

/** The last statement of the user's before this fault, in the database that it struck. */
export function lastOwnBefore(steps: readonly Step[], fault: string): string | undefined {
  const [, database] = /:(\S+)#\d+$/.exec(fault) ?? []
  const index = steps.findIndex(({ kind, detail }) => kind === 'fault' && detail === fault)
  const found = steps
    .slice(0, Math.max(index, 0))
    .findLast(
      ({ who, kind, detail }) =>
        kind === 'sql' && who === `db:${database}` && WRITES.test(detail) && !/\bhf\./.test(detail),
    )
  return found && statementIn(found)
}

/** The statement that wrote, last of all, what its transaction had decided before others wrote. */
export function raceIn(
  steps: readonly Step[],
): { readonly database: string; readonly statement: string } | undefined {
  const end = steps.find(({ kind }) => kind === 'violation')
  const sinceUs = end?.detail.startsWith('always:') === true ? end.atUs - RACE_US : 0
  const index = steps.findLastIndex(
    ({ atUs, kind, detail }) => kind === 'engine' && detail === RACE && atUs >= sinceUs,
  )
  const database = steps[index]?.who
  const write = steps.slice(index).find(({ who, kind }) => kind === 'sql' && who === database)
  if (database === undefined || write === undefined) return undefined
  return { database, statement: statementIn(write) }
}

/** What the log of a service has at the trace that a sentence refers to. */
export function loggedAt(
  steps: readonly Step[],
  sentence: string,
): { readonly work: string; readonly error: string } | undefined {
  const [, trace] = /\bat trace (\w+)/.exec(sentence) ?? []
  for (const { kind, detail } of trace === undefined ? [] : steps) {
    const [, work = '', error = '', of] = (kind === 'fact' && FAILED.exec(detail)) || []
    if (of === trace) return { work, error }
  }
  return undefined
}

/** The last write that changed no row, though in the run that passes it always does. */
export function inVain(
  failing: readonly Step[],
  passing: readonly Step[],
): { readonly database: string; readonly statement: string } | undefined {
  const [isOwn, endUs] = [ofTableThatMatters(failing), endOf(failing)]
  const [changed, idle] = [/ -> [1-9]/, / -> 0\b/].map(
    (outcome) =>
      new Set(passing.filter((step) => isOwn(step) && outcome.test(step.detail)).map(wordsOf)),
  )
  const found = failing.findLast(
    (step) =>
      step.atUs <= endUs &&
      isOwn(step) &&
      / -> 0\b/.test(step.detail) &&
      changed?.has(wordsOf(step)) === true &&
      idle?.has(wordsOf(step)) === false,
  )
  return found && { database: found.who, statement: statementIn(found) }
}

/** A call of which its caller never knew what became of it, and who was answered as if all were well. */
export function swallowedIn(
  steps: readonly Step[],
): { readonly edge: string; readonly operation: string } | undefined {
  const open = new Map<string, string>()
  for (const { kind, detail } of steps) {
    const [, edge = '', ended = '', degraded, trace = ''] =
      (kind === 'fact' && CALLED.exec(detail)) || []
    const call = `${trace} ${edge}`
    if (ended === 'unknown' && degraded === 'undefined') open.set(call, edge)
    else open.delete(call)
    const [, operation = '', of = ''] = (kind === 'fact' && SERVED_WELL.exec(detail)) || []
    const found = [...open].find(([each]) => operation !== '' && each.startsWith(`${of} `))?.[1]
    if (found?.startsWith(`${operation.split('.', 1)[0]}>`) === true)
      return { edge: found, operation }
  }
  return undefined
}

/** True if somebody did what this request asked, and whoever had asked never got the answer. */
export function wasUnheard(steps: readonly Step[], exchange: string): boolean {
  const own = steps.filter(({ who }) => who === exchange)
  const isDone = own.some(({ kind, detail }) => kind === 'answer' && detail.startsWith('2'))
  return (
    isDone && !own.some(({ kind, detail }) => kind === 'end' && detail.startsWith('received 2'))
  )
}

/** `POST /charges` of `orders>payments#4`. */
export function requestOf(steps: readonly Step[], exchange: string): string {
  const sent = steps.find(({ who, kind }) => kind === 'send' && who === exchange)
  return sent?.detail.split(' ').slice(0, 2).join(' ') ?? 'a request'
}

/** `orders>payments` of `orders>payments#4`. */
export function edgeOf(exchange: string): string {
  return exchange.replace(/#\d+$/, '')
}

/** The service that is asked on an edge: `payments` of `orders>payments-2`. */
function calleeOf(edge: string): string {
  return edge.slice(edge.indexOf('>') + 1).replace(/-\d+$/, '')
}

function servedIn(event: string): string | undefined {
  return /^serve (\S+>\S+#\d+)$/.exec(event)?.[1]
}

function endOf(steps: readonly Step[]): number {
  return steps.find(({ kind }) => kind === 'violation')?.atUs ?? Infinity
}

/** Everything that happened while the request was served. */
function servingOf(steps: readonly Step[], exchange: string): readonly Step[] {
  const begin = steps.findIndex(({ detail }) => detail === `serve ${exchange}`)
  const end = steps.findIndex(({ who, kind }) => kind === 'answer' && who === exchange)
  return begin < 0 ? [] : steps.slice(begin, end < 0 ? undefined : end)
}

/** The request that the owner of the database was working on at that step, if it was only one. */
function requestDuring(steps: readonly Step[], index: number): string | undefined {
  const service = steps[index]?.who.slice('db:'.length)
  const open = new Set<string>()
  for (const { who, kind, detail } of steps.slice(0, index)) {
    const exchange = kind === 'event' ? servedIn(detail) : undefined
    if (exchange !== undefined && calleeOf(edgeOf(exchange)) === service) open.add(exchange)
    if (kind === 'answer') open.delete(who)
  }
  const [exchange, another] = open
  if (exchange === undefined || another !== undefined) return undefined
  return `${requestOf(steps, exchange)} on ${edgeOf(exchange)}`
}

/** Tells the writes to tables that the broken sentence had read; all, if it had read none. */
function writeThatMatters(steps: readonly Step[]): (step: Step) => boolean {
  const isOwn = ofTableThatMatters(steps)
  return (step) => / -> [1-9]/.test(step.detail) && isOwn(step)
}

/** The same, whether or not they changed anything. */
function ofTableThatMatters(steps: readonly Step[]): (step: Step) => boolean {
  const reads = steps.filter(({ kind }) => kind === 'read')
  return ({ who, kind, detail }) => {
    if (kind !== 'sql') return false
    const [, table = 'hf.'] = WRITES.exec(detail) ?? []
    if (table.startsWith('hf.')) return false
    const isTable = new RegExp(`\\b${table}\\b`, 'i')
    return reads.length === 0 || reads.some((read) => read.who === who && isTable.test(read.detail))
  }
}

/** The database, and what it was told. */
function wordsOf({ who, detail }: Step): string {
  return `${who} ${detail.replace(/ -> .*$/, '')}`
}

function statementIn({ detail }: Step): string {
  const text = detail.replace(/ -> .*$/, '').trim()
  return text.length > STATEMENT_MAX ? `${text.slice(0, STATEMENT_MAX).trimEnd()}…` : text
}
