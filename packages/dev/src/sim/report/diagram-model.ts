/**
 * What a space-time diagram shows of a run: lifelines, messages between them, and what befell whom.
 *
 * Invariants:
 *   V1. Every message that is shown was sent; one without an arrival is lost, one that arrives for the
 *       second time is a copy.
 *   V2. At most `MESSAGES_MAX` messages: those that a fault names, those around the moment of a fault, and
 *       the last ones before the end; of the latter two only what somebody served.
 */
import { RACE } from '../database/interleaver.ts'
import type { Step } from '../trace.ts'

/** How a message fared. */
export type Fate = 'arrived' | 'late' | 'lost' | 'copy'

/** A request or an answer between two lifelines. */
export interface Message {
  readonly from: string
  readonly to: string
  readonly sentUs: number
  /** When it arrived, or would have been noticed. */
  readonly arrivedUs: number
  readonly fate: Fate
  readonly text: string
  readonly isAnswer: boolean
  /** `orders>payments#4`. */
  readonly exchange: string
  /** True if a fault befell it, or its answer. */
  readonly isStruck: boolean
}

/** Something that happened on one lifeline. */
export interface Mark {
  readonly line: string
  readonly atUs: number
  readonly kind: 'crash' | 'start' | 'pause' | 'jump' | 'write' | 'commit' | 'fault' | 'violation'
  readonly text: string
}

/** All of it. */
export interface Scene {
  readonly lines: readonly string[]
  readonly messages: readonly Message[]
  readonly marks: readonly Mark[]
  /** Messages that are not shown. */
  readonly leftOut: number
}

const MESSAGES_MAX = 32

/** Messages that are shown before and after the moment of a fault. */
const AROUND = { before: 3, after: 5 }
const MARKS_MAX = 120

/** A message that took longer than this, in µs, is late: no latency is as long. */
const LATE_US = 150_000

/** What a database does so long after a message arrived, or before an answer left, belongs to it. */
const SERVED_US = 30_000

/** How near to a race a statement takes part in it, in µs. */
const RACE_US = 4_000

/** How much further a lost message is drawn, in µs. */
const LOST_US = 3_000

/** Finds the scene in a trace. */
export function sceneOf(steps: readonly Step[]): Scene {
  const struck = steps.filter(({ kind }) => kind === 'fault')
  const faults = struck.map(({ detail }) => detail)
  const exchanges = exchangesOf(steps)
  const served = new Set(exchanges.filter(({ served: { size } }) => size > 0).map(({ id }) => id))
  const all = exchanges.flatMap((each) =>
    messagesOf(each, faults.some((fault) => fault.endsWith(`:${each.id}`)) ? 'struck' : 'spared'),
  )
  const chosen = all.filter((message) => isNamed(message) || served.has(message.exchange))
  const around = struck.flatMap(({ atUs }) => {
    const index = chosen.findIndex(({ arrivedUs }) => arrivedUs >= atUs)
    const from = Math.max(0, index - AROUND.before)
    return index < 0 ? [] : chosen.slice(from, index + AROUND.after)
  })
  const near = new Set([...chosen.filter(isNamed), ...around].slice(0, MESSAGES_MAX / 2))
  const last = new Set(chosen.slice(-(MESSAGES_MAX - near.size)))
  const messages = chosen.filter((message) => near.has(message) || last.has(message))
  const races = steps.filter(({ kind, detail }) => kind === 'engine' && detail === RACE)
  const marks = steps
    .flatMap(markOf)
    .filter((mark) => isTelling(mark, messages) || races.some((race) => isBeside(mark, race)))
    .filter((mark, index, told) => !isSaidAgain(mark, told[index - 1]))
    .reduce(together, [])
    .slice(-MARKS_MAX)
  return { lines: linesOf(messages, marks), messages, marks, leftOut: all.length - messages.length }
}

function isNamed({ isStruck }: Message): boolean {
  return isStruck
}

/** All that the trace says of one request. */
interface Exchange {
  readonly id: string
  readonly sent: Step
  readonly arrivals: Step[]
  /** Those arrivals after which somebody served it, at once or when he was free again. */
  readonly served: Set<Step>
  readonly answers: Step[]
  received: Step | undefined
}

function exchangesOf(steps: readonly Step[]): readonly Exchange[] {
  const exchanges = new Map<string, Exchange>()
  for (const step of steps) {
    const { who, kind, detail } = step
    if (kind === 'send') {
      const nothing = { arrivals: [], served: new Set<Step>(), answers: [], received: undefined }
      exchanges.set(who, { id: who, sent: step, ...nothing })
    }
    if (kind === 'answer') exchanges.get(who)?.answers.push(step)
    const [, what, id = ''] = /^(arrive|arrive again|serve|answer) (\S+)$/.exec(detail) ?? []
    const exchange = kind === 'event' ? exchanges.get(id) : undefined
    if (exchange === undefined) continue
    const { arrivals, served } = exchange
    if (what === 'answer') exchange.received = step
    else if (what !== 'serve') arrivals.push(step)
    else {
      // One that found nobody is never served, so a later one is.
      const arrival = arrivals.findLast((each) => !served.has(each))
      if (arrival !== undefined) served.add(arrival)
    }
  }
  return [...exchanges.values()]
}

function messagesOf(
  { id, sent, arrivals, served, answers, received }: Exchange,
  luck: 'struck' | 'spared',
): readonly Message[] {
  const [from = '', to = ''] = id.replace(/#\d+$/, '').split('>')
  const ask = sent.detail.replace(/ \d+ B \w+(?: key \w+)?$/, '')
  const common = { exchange: id, isStruck: luck === 'struck' }
  const lost = { ...common, from, to, isAnswer: false, sentUs: sent.atUs, text: ask }
  const requests = arrivals.map((step): Message => {
    const fate = served.has(step) ? fateOf(step, sent) : 'lost'
    return { ...lost, arrivedUs: step.atUs, fate }
  })
  const isLost = !arrivals.some(({ detail }) => !detail.startsWith('arrive again'))
  if (isLost) requests.push({ ...lost, arrivedUs: sent.atUs + LOST_US, fate: 'lost' })
  const replies = answers
    .filter(({ detail }) => !detail.endsWith('to the copy'))
    .map((step): Message => {
      const text = step.detail.split(' ', 1)[0] ?? ''
      const way = { ...common, from: to, to: from, isAnswer: true, sentUs: step.atUs, text }
      if (received === undefined) return { ...way, arrivedUs: step.atUs + LOST_US, fate: 'lost' }
      const fate = received.atUs - step.atUs > LATE_US ? 'late' : 'arrived'
      return { ...way, arrivedUs: received.atUs, fate }
    })
  return [...requests, ...replies]
}

function fateOf(arrival: Step, sent: Step): Fate {
  if (arrival.detail.startsWith('arrive again')) return 'copy'
  return arrival.atUs - sent.atUs > LATE_US ? 'late' : 'arrived'
}

/** Statements of the framework's own, which would hide the user's. */
const FRAMEWORK = /\bhf\.|\bpg_|^(?:begin|set|savepoint|release|rollback|select)\b/i

/** True for what befell somebody, and for what was written while a message was on its way or served. */
function isTelling({ kind, atUs, line }: Mark, messages: readonly Message[]): boolean {
  const firstUs = messages[0]?.sentUs ?? 0
  if (kind !== 'write' && kind !== 'commit') return atUs >= firstUs
  return messages.some(
    ({ to, from, isAnswer, sentUs, arrivedUs }) =>
      line === `db:${isAnswer ? from : to}` &&
      atUs >= (isAnswer ? sentUs - SERVED_US : arrivedUs) &&
      atUs <= (isAnswer ? sentUs : arrivedUs + SERVED_US),
  )
}

/** True for what was written in the same database at about the time of a race. */
function isBeside({ line, atUs }: Mark, race: Step): boolean {
  return line === race.who && Math.abs(atUs - race.atUs) < RACE_US
}

/** What happened at one moment in one database is one mark, as the first says it. */
function together(marks: readonly Mark[], mark: Mark): readonly Mark[] {
  const before = marks.at(-1)
  const isOne = before?.line === mark.line && before.atUs === mark.atUs && mark.line !== '*'
  if (!isOne) return [...marks, mark]
  return [...marks.slice(0, -1), { ...before, text: `${before.text}: ${mark.text}` }]
}

/** True where the same befell the same again, and nothing else between. */
function isSaidAgain({ line, kind, text }: Mark, before: Mark | undefined): boolean {
  return kind === 'fault' && before?.line === line && before.text === text
}

function markOf({ atUs, who, kind, detail }: Step): readonly Mark[] {
  const line = who.replace(/#\d+$/, '')
  if (kind === 'crash' && detail !== 'the end') {
    return [{ line, atUs, kind: 'crash', text: `${who} ${detail}` }]
  }
  if (kind === 'pause' || kind === 'jump') {
    return [
      { line, atUs, kind, text: kind === 'pause' ? `stands still ${detail}` : `clock ${detail}` },
    ]
  }
  if (kind === 'event' && detail === 'main') {
    return [{ line, atUs, kind: 'start', text: `${who} starts` }]
  }
  if (kind === 'partition')
    return [
      { line: who.replace(/>.*$/, ''), atUs, kind: 'fault', text: `✂ ${who} cut for ${detail}` },
    ]
  if (kind === 'failover') return [{ line, atUs, kind: 'fault', text: `fails over: ${detail}` }]
  if (kind === 'fault') return faultMark(atUs, detail)
  if (kind === 'sql') return sqlMark(line, atUs, detail)
  if (kind === 'engine') {
    const text = detail === RACE ? 'too late' : 'others go first'
    return [{ line, atUs, kind: 'fault', text }]
  }
  if (kind === 'violation') {
    const text = detail.replace(/^\w+: (.*?)(?:: is not true)?$/, 'not true: $1')
    return [{ line: '*', atUs, kind: 'violation', text }]
  }
  return []
}

const FAULT_OF_STATEMENT: Readonly<Record<string, string>> = {
  'sql-error:': 'a statement fails',
  'slow-statement:': 'a statement takes long',
}

/** What befell a database; faults of messages, processes and links are drawn where they act. */
function faultMark(atUs: number, fault: string): readonly Mark[] {
  const [, words, name] =
    /^(connection-lost:(?:before|after)|sql-error:|slow-statement:)(?: ?)(\w+)#/.exec(fault) ?? []
  if (name === undefined) return []
  const text = FAULT_OF_STATEMENT[words ?? ''] ?? `connection lost ${words?.split(':')[1]}`
  return [{ line: `db:${name}`, atUs, kind: 'fault', text }]
}

function sqlMark(line: string, atUs: number, detail: string): readonly Mark[] {
  const [statement = ''] = detail.split(' -> ', 1)
  if (/^commit\b/i.test(statement)) return [{ line, atUs, kind: 'commit', text: 'commit' }]
  if (
    FRAMEWORK.test(statement) &&
    !/^select\b(?!.*\bhf\.|.*\bpg_|.*\bset_config\()/i.test(statement)
  )
    return []
  return [{ line, atUs, kind: 'write', text: statement }]
}

/** The client first, then in the order of appearance; each database beside its service's last instance. */
function linesOf(messages: readonly Message[], marks: readonly Mark[]): readonly string[] {
  const named = [
    ...messages.flatMap(({ from, to }) => [from, to]),
    ...marks.map(({ line }) => line),
  ]
  const all = [...new Set(named)].filter((name) => name !== '*' && name !== 'observer')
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
