/**
 * Builds the model of a space-time diagram from a trace: lifelines, the messages between them, and
 * marks on them.
 *
 * Invariants:
 *   shown-messages-were-sent: Every message shown was sent. A message without an arrival is lost, and a second arrival
 *     is a duplicate.
 *   shown-messages-are-bounded: At most `MESSAGES_MAX` messages are shown: those affected by a fault, those near the
 *     time of a fault, and the last ones in the run. The last two groups include only requests that were handled.
 */
import { describeWorkflowChange } from '../../features/workflows/describe.ts'
import type { TraceStep } from '../../kernel/trace.ts'
import { nameRequest, nameResponse } from './message-text.ts'

/** What happened to a message in transit. */
export type DeliveryStatus = 'arrived' | 'late' | 'lost' | 'duplicate'

/** A request or a response between two lifelines. */
export interface Message {
  readonly from: string
  readonly to: string
  readonly sentUs: number
  /** When the message arrived or, if it was lost, where its line ends. */
  readonly arrivedUs: number
  readonly status: DeliveryStatus
  readonly text: string
  readonly idempotencyKey?: string | undefined
  readonly isResponse: boolean
  /** The ID of the request and its response, such as `orders>payments#4`. */
  readonly exchange: string
  /** True if a fault affected the request or its response. */
  readonly isFaulted: boolean
}

/** Something that happened on one lifeline, such as a crash or a commit. */
export interface Mark {
  readonly line: string
  readonly atUs: number
  readonly kind:
    | 'crash'
    | 'start'
    | 'pause'
    | 'jump'
    | 'write'
    | 'commit'
    | 'emit'
    | 'fault'
    | 'skip'
    | 'workflow'
    | 'violation'
  readonly text: string
  /** The line of the user's code, such as `orders/service.ts:12`. */
  readonly location?: string | undefined
}

/** Everything that one diagram shows. */
export interface DiagramModel {
  readonly lines: readonly string[]
  readonly messages: readonly Message[]
  readonly marks: readonly Mark[]
  /** The number of messages that are not shown. */
  readonly omittedCount: number
  /** Holdfast's own statements around the messages shown, which are listed instead of drawn. */
  readonly frameworkStatements: readonly TraceStep[]
}

const MESSAGES_MAX = 32

/** The number of messages shown before and after each fault. */
const MESSAGES_AROUND_FAULT = { before: 3, after: 5 }
const MARKS_MAX = 120
const FRAMEWORK_STATEMENTS_MAX = 300

/** A message that takes longer than this is shown as late. Normal latency is always lower. */
const LATE_US = 150_000

/**
 * A statement belongs to a request if it runs within this time after the request arrives or before
 * the response is sent.
 */
const SERVED_US = 30_000

/** How far along the time axis a lost message is drawn. */
const LOST_US = 3_000

/** Builds the diagram model for a trace. The statements at `raceTimesUs` are shown however early they ran. */
export function buildDiagramModel(
  steps: readonly TraceStep[],
  raceTimesUs: readonly number[] = [],
): DiagramModel {
  const faultSteps = steps.filter(({ kind }) => kind === 'fault')
  const faults = faultSteps.map(({ detail }) => detail)
  const exchanges = collectExchanges(steps)
  const served = new Set(exchanges.filter(({ served: { size } }) => size > 0).map(({ id }) => id))
  const all = exchanges.flatMap((each) =>
    toMessages(
      each,
      faults.some((fault) => fault.endsWith(`:${each.id}`)) || isForced(each)
        ? 'faulted'
        : 'unaffected',
    ),
  )
  const candidates = all.filter((message) => hasFault(message) || served.has(message.exchange))
  const around = faultSteps.flatMap(({ atUs }) => {
    const index = candidates.findIndex(({ arrivedUs }) => arrivedUs >= atUs)
    const from = Math.max(0, index - MESSAGES_AROUND_FAULT.before)
    return index < 0 ? [] : candidates.slice(from, index + MESSAGES_AROUND_FAULT.after)
  })
  const near = new Set([...candidates.filter(hasFault), ...around].slice(0, MESSAGES_MAX / 2))
  const last = new Set(candidates.slice(-(MESSAGES_MAX - near.size)))
  const messages = candidates.filter((message) => near.has(message) || last.has(message))
  const marks = steps
    .flatMap(toMarks)
    .filter((mark) => isRelevant(mark, messages) || raceTimesUs.includes(mark.atUs))
    .filter((mark, index, relevant) => !isRepeat(mark, relevant[index - 1]))
    .slice(-MARKS_MAX)
  return {
    lines: orderLifelines(messages, marks),
    messages,
    marks,
    omittedCount: all.length - messages.length,
    frameworkStatements: steps
      .filter((step) => step.kind === 'sql' && !isApplicationStatement(step))
      .filter(({ source, atUs }) => isNearMessage(source, atUs, messages))
      .slice(-FRAMEWORK_STATEMENTS_MAX),
  }
}

/** True if the simulator responded in place of the callee. */
function isForced({ responses }: Exchange): boolean {
  return responses.some(({ detail }) => detail.endsWith(' forced'))
}

function hasFault({ isFaulted }: Message): boolean {
  return isFaulted
}

/** The trace steps that belong to one request. */
interface Exchange {
  readonly id: string
  readonly sent: TraceStep
  readonly arrivals: TraceStep[]
  /** The arrivals that were handled, immediately or after waiting. */
  readonly served: Set<TraceStep>
  readonly responses: TraceStep[]
  received: TraceStep | undefined
}

function collectExchanges(steps: readonly TraceStep[]): readonly Exchange[] {
  const exchanges = new Map<string, Exchange>()
  for (const step of steps) {
    const { source, kind, detail } = step
    if (kind === 'send') {
      const empty = {
        arrivals: [],
        served: new Set<TraceStep>(),
        responses: [],
        received: undefined,
      }
      exchanges.set(source, { id: source, sent: step, ...empty })
    }
    if (kind === 'response') exchanges.get(source)?.responses.push(step)
    const [, what, id = ''] = /^(arrive|duplicate|serve|response) (\S+)$/.exec(detail) ?? []
    const exchange = kind === 'event' ? exchanges.get(id) : undefined
    if (exchange === undefined) continue
    const { arrivals, served } = exchange
    if (what === 'response') exchange.received = step
    else if (what !== 'serve') arrivals.push(step)
    else {
      // An earlier arrival may have found no server, so match the latest unhandled one.
      const arrival = arrivals.findLast((each) => !served.has(each))
      if (arrival !== undefined) served.add(arrival)
    }
  }
  return [...exchanges.values()]
}

function toMessages(exchange: Exchange, faultState: 'faulted' | 'unaffected'): readonly Message[] {
  const { id, sent, arrivals, served, responses, received } = exchange
  const [from = '', to = ''] = id.replace(/#\d+$/, '').split('>')
  const label = { text: nameRequest(sent), idempotencyKey: sent.info?.idempotencyKey }
  const common = { exchange: id, isFaulted: faultState === 'faulted' }
  const lost = { ...common, from, to, isResponse: false, sentUs: sent.atUs, ...label }
  const requests = arrivals.map((step): Message => {
    const status = served.has(step) ? deliveryStatus(step, sent) : 'lost'
    return { ...lost, arrivedUs: step.atUs, status }
  })
  const isLost = !arrivals.some(({ detail }) => !detail.startsWith('duplicate'))
  if (isForced(exchange)) requests.push({ ...lost, arrivedUs: sent.atUs, status: 'arrived' })
  else if (isLost) requests.push({ ...lost, arrivedUs: sent.atUs + LOST_US, status: 'lost' })
  const responseMessages = responses
    .filter(({ detail }) => !detail.endsWith('to the duplicate'))
    .map((step): Message => {
      const text = nameResponse(step)
      const response = { ...common, from: to, to: from, isResponse: true, sentUs: step.atUs, text }
      if (received === undefined)
        return { ...response, arrivedUs: step.atUs + LOST_US, status: 'lost' }
      const status = received.atUs - step.atUs > LATE_US ? 'late' : 'arrived'
      return { ...response, arrivedUs: received.atUs, status }
    })
  return [...requests, ...responseMessages]
}

function deliveryStatus(arrival: TraceStep, sent: TraceStep): DeliveryStatus {
  if (arrival.detail.startsWith('duplicate')) return 'duplicate'
  return arrival.atUs - sent.atUs > LATE_US ? 'late' : 'arrived'
}

/** Matches the statements that control a transaction or use the framework's tables. */
const FRAMEWORK_STATEMENT =
  /\bhf\.|\bpg_|\bset_config\(|^(?:begin|set|savepoint|release|rollback|commit|select 1 ->)/i

/** A commit counts if its transaction ran one of the application's statements. */
function isApplicationStatement({ detail, info }: TraceStep): boolean {
  if (/^commit\b/i.test(detail)) return info?.isInApplicationTransaction !== false
  if (info?.operation !== undefined) return true
  if (info?.usesFrameworkTables === true) return false
  return info?.isInApplicationTransaction !== false && !FRAMEWORK_STATEMENT.test(detail)
}

/**
 * Returns true for a write, commit or emitted event that belongs to a message shown, and for any
 * other mark from the first message on.
 */
function isRelevant({ kind, atUs, line }: Mark, messages: readonly Message[]): boolean {
  const isRoutine = kind === 'write' || kind === 'commit' || kind === 'emit'
  return isRoutine ? isNearMessage(line, atUs, messages) : atUs >= (messages[0]?.sentUs ?? 0)
}

/** Returns true if the service of a lifeline was handling one of the messages at about that time. */
function isNearMessage(line: string, atUs: number, messages: readonly Message[]): boolean {
  return messages.some(
    ({ to, from, isResponse, sentUs, arrivedUs }) =>
      serviceOf(line) === serviceOf(isResponse ? from : to) &&
      atUs >= (isResponse ? sentUs - SERVED_US : arrivedUs) &&
      atUs <= (isResponse ? sentUs : arrivedUs + SERVED_US),
  )
}

/** Returns `orders` for `orders`, `orders-2` and `db:orders`. */
function serviceOf(line: string): string {
  return line.replace(/^db:/, '').replace(/-\d+$/, '')
}

/** Returns true for a fault mark that is identical to the previous mark. */
function isRepeat({ line, kind, text }: Mark, before: Mark | undefined): boolean {
  return kind === 'fault' && before?.line === line && before.text === text
}

function toMarks(step: TraceStep): readonly Mark[] {
  const { atUs, source, kind, detail } = step
  const line = source.replace(/#\d+$/, '')
  if (kind === 'crash' && detail !== 'end of run') {
    return [{ line, atUs, kind: 'crash', text: `${source} ${detail}` }]
  }
  if (kind === 'pause' || kind === 'jump') {
    return [{ line, atUs, kind, text: kind === 'pause' ? `paused ${detail}` : `clock ${detail}` }]
  }
  if (kind === 'event' && detail === 'main') {
    return [{ line, atUs, kind: 'start', text: `${source} starts` }]
  }
  if (kind === 'partition')
    return [
      {
        line: source.replace(/>.*$/, ''),
        atUs,
        kind: 'fault',
        text: `✂ ${source} partitioned for ${detail}`,
      },
    ]
  if (kind === 'failover') return [{ line, atUs, kind: 'fault', text: `fails over: ${detail}` }]
  if (kind === 'skip') return [{ line: '*', atUs, kind, text: `skipped ${detail}` }]
  if (kind === 'fault') return faultMark(atUs, detail)
  if (kind === 'telemetry') return telemetryMark(line, step)
  if (kind === 'sql') return isApplicationStatement(step) ? [sqlMark(step)] : []
  if (kind === 'engine')
    return [{ line, atUs, kind: 'fault', text: 'other transactions run first' }]
  if (kind === 'violation') {
    const text = detail.replace(/^\w+: (.*?)(?:: the invariant returned false)?$/, 'failed: $1')
    return [{ line: '*', atUs, kind: 'violation', text }]
  }
  return []
}

const STATEMENT_FAULT_LABELS: Readonly<Record<string, string>> = {
  'sql-error:': 'a statement fails',
  'slow-statement:': 'a statement is slow',
}

/**
 * Returns the mark for a database fault. Message, process and link faults are drawn where they take
 * effect.
 */
function faultMark(atUs: number, fault: string): readonly Mark[] {
  const [, prefix, name] =
    /^(db-connection-lost:(?:before|after)|sql-error:|slow-statement:)(?: ?)(\w+)#/.exec(fault) ??
    []
  if (name === undefined) return []
  const text =
    STATEMENT_FAULT_LABELS[prefix ?? ''] ?? `connection lost ${prefix?.split(':')[1]} a statement`
  return [{ line: `db:${name}`, atUs, kind: 'fault', text }]
}

function telemetryMark(line: string, { atUs, info }: TraceStep): readonly Mark[] {
  const event = info?.telemetry
  if (event?.type === 'event.emitted')
    return [{ line, atUs, kind: 'emit', text: `emitted ${event.event}` }]
  if (event?.type !== 'workflow') return []
  return [{ line, atUs, kind: 'workflow', text: describeWorkflowChange(event) }]
}

function sqlMark({ source: line, atUs, detail, info }: TraceStep): Mark {
  const [statement = '', result = ''] = detail.split(' -> ')
  const kind = /^commit\b/i.test(statement) ? 'commit' : 'write'
  const failure = result.startsWith('failed') ? 'failed: ' : ''
  const text = `${failure}${kind === 'commit' ? 'commit' : statement}`
  return { line, atUs, kind, text, location: info?.location }
}

/**
 * Orders the lifelines: the client first, then by first appearance, with each database after the
 * last instance of its service.
 */
function orderLifelines(messages: readonly Message[], marks: readonly Mark[]): readonly string[] {
  const names = [
    ...messages.flatMap(({ from, to }) => [from, to]),
    ...marks.map(({ line }) => line),
  ]
  const all = [...new Set(names)].filter((name) => name !== '*' && name !== 'observer')
  const lines = all
    .filter((name) => !name.startsWith('db:'))
    .toSorted((one, other) => Number(other === 'client') - Number(one === 'client'))
  for (const database of all.filter((name) => name.startsWith('db:'))) {
    const owner = database.slice('db:'.length)
    const at = lines.findLastIndex((name) => name.replace(/-\d+$/, '') === owner || name === owner)
    lines.splice(at < 0 ? lines.length : at + 1, 0, database)
  }
  return lines
}
