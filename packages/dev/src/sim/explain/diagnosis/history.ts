/**
 * Reads from a trace what the application did: its statements, its calls and its telemetry.
 */
import type { TelemetryEvent } from 'holdfast/internal'
import { hasTag } from '../../database/classify-statement.ts'
import type { StatementFacts, StepInfo, TraceStep } from '../../kernel/trace.ts'

type Origin = Pick<StepInfo, 'operation' | 'traceId' | 'location'>

/** A statement of the application. */
export interface Statement extends Origin, Pick<StatementFacts, 'startedAtUs' | 'process'> {
  /** The service or program whose database ran it, without the shard. */
  readonly database: string
  readonly transaction: string
  readonly text: string
  readonly values: readonly string[]
  readonly atUs: number
  /** When its transaction began, which is the value of `now()`. */
  readonly beganAtUs: number
  readonly rowCount: number
  /** The row count and the hash of the rows, or `failed: ` and the error. */
  readonly result: string
  readonly writes: readonly string[]
  readonly reads: readonly string[]
  /** For Holdfast's own statement on a stream, the stream, such as `account 'ada'`. */
  readonly stream?: string | undefined
  /** It is infinite unless the statement's effects were committed. */
  committedAtUs: number
}

/** A request other than a delivery of events. */
export interface Call extends Origin {
  /** Between services rather than instances, such as `orders>payments`. */
  readonly edge: string
  readonly callee: string
  /** For example, `POST /charges`. */
  readonly request: string
  /** The length and the hash of the body. */
  readonly body: string
  readonly key: string | undefined
  readonly atUs: number
  /** One for each time that the callee handled it. A duplicate is the second. */
  readonly deliveries: Delivery[]
}

/** A committed change, or a call that a stub accepted. */
export type Effect = Statement | Call

/** One handling of a request. `endUs` is infinite if the callee never responded. */
export interface Delivery {
  readonly startUs: number
  endUs: number
  /** The length and the hash of a successful response, unless it was a stored one. */
  success?: string
  /** True for any successful response. */
  isAcknowledged?: boolean
  /** True if the callee is a stub, and the request left its state as it was. */
  changedNothing?: boolean
  /** The handler, if the callee is a Holdfast service. */
  operation?: string | undefined
  traceId?: string | undefined
}

/** A telemetry event, whose fields can be read without narrowing its type. */
export type Reported = { readonly atUs: number } & {
  readonly [Name in FieldName<TelemetryEvent>]?: FieldValue<TelemetryEvent, Name>
}

type FieldName<Event> = Event extends unknown ? keyof Event : never
type FieldValue<Event, Name> = Event extends unknown ? Event[Name & keyof Event] : never

/** What happened in one run. */
export interface History {
  readonly statements: readonly Statement[]
  /** The statements that changed rows and were committed, in the order of their commits. */
  readonly changes: readonly Statement[]
  readonly calls: readonly Call[]
  readonly telemetry: readonly Reported[]
}

const TABLE = String.raw`(?:only\s+)?(?:"?\w+"?\.)?"?(\w+)`
const WRITTEN = new RegExp(
  String.raw`\b(?:insert\s+into|(?<!\b(?:for|key|do)\s+)update|delete\s+from|merge\s+into)\s+${TABLE}`,
  'gi',
)
const READ = new RegExp(String.raw`\b(?:from|join|using)\s+${TABLE}`, 'gi')

/** Returns the history of a run, up to its violation if it has one. */
export function readHistory(all: readonly TraceStep[]): History {
  // On PGlite, a commit can be traced just after the check that saw it.
  const endUs = all.find(({ kind }) => kind === 'violation')?.atUs ?? Infinity
  const steps = all.filter(({ atUs }) => atUs <= endUs)
  const statements = readStatements(steps)
  const changes = statements
    .filter(
      ({ writes, rowCount, committedAtUs }) =>
        writes.length > 0 && rowCount > 0 && committedAtUs < Infinity,
    )
    .toSorted((one, other) => one.committedAtUs - other.committedAtUs)
  const telemetry = steps.flatMap(({ atUs, info }) =>
    info?.telemetry ? { ...info.telemetry, atUs } : [],
  )
  return { statements, changes, calls: readCalls(steps), telemetry }
}

function readStatements(steps: readonly TraceStep[]): readonly Statement[] {
  const statements: Statement[] = []
  /** The statements of each open transaction that a commit would keep, with its savepoints. */
  const open = new Map<string, (Statement | 'savepoint' | 'failure')[]>()
  const begins = new Map<string, number>()
  for (const step of steps) {
    const facts = step.info?.statement
    if (facts === undefined) continue
    const transaction = `${step.source} ${facts.transaction}`
    const kept = open.getOrInsert(transaction, [])
    const beganAtUs = begins.getOrInsertComputed(transaction, () => facts.startedAtUs)
    const statement = toStatement(step, facts, transaction, beganAtUs)
    if (statement !== undefined) statements.push(statement)
    if (facts.rowCount === undefined) kept.push('failure')
    else if (facts.control === 'rollback')
      kept.length = facts.endsTransaction ? 0 : kept.lastIndexOf('savepoint') + 1
    else if (facts.control === 'savepoint') kept.push('savepoint')
    else if (statement !== undefined) kept.push(statement)
    if (!facts.endsTransaction || kept.includes('failure')) continue
    for (const each of kept) if (typeof each !== 'string') each.committedAtUs = step.atUs
  }
  return statements
}

function toStatement(
  { source, atUs, info }: TraceStep,
  { text, values = [], startedAtUs, process, result, rowCount = 0 }: StatementFacts,
  transaction: string,
  beganAtUs: number,
): Statement | undefined {
  if (text === undefined) return undefined
  const listTables = (pattern: RegExp): readonly string[] =>
    Array.from(text.matchAll(pattern), ([, table = '']) => table.toLowerCase())
  const stream = hasTag(text, 'application-data') ? `${values[0]} '${values[2]}'` : undefined
  const writes = listTables(WRITTEN)
  // A stream counts as a table, because it is read through a function.
  const streams = stream === undefined ? [] : [stream]
  return {
    stream,
    operation: info?.operation,
    traceId: info?.traceId,
    location: info?.location,
    database: toService(source),
    transaction,
    process,
    text,
    values,
    atUs,
    startedAtUs,
    beganAtUs,
    result,
    rowCount,
    writes: writes.length === 0 ? [] : [...writes, ...streams],
    reads: writes.length === 0 ? [...listTables(READ), ...streams] : listTables(READ),
    committedAtUs: Infinity,
  }
}

function readCalls(steps: readonly TraceStep[]): readonly Call[] {
  const calls = new Map<string, Call>()
  const withoutEffect = findRequestsWithoutEffect(steps)
  let completed: Reported | undefined
  for (const step of steps) {
    const { source, kind, detail, atUs, info } = step
    if (info?.request !== undefined) calls.set(source, toCall(step))
    else if (kind === 'event' && detail.startsWith('serve '))
      calls.get(detail.slice('serve '.length))?.deliveries.push({ startUs: atUs, endUs: Infinity })
    else if (info?.telemetry?.type === 'request.completed') completed = { ...info.telemetry, atUs }
    const delivery =
      kind === 'response' && calls.get(source)?.deliveries.find(({ endUs }) => endUs === Infinity)
    if (!delivery) continue
    delivery.endUs = atUs
    delivery.changedNothing = withoutEffect.has(`${calls.get(source)?.callee} ${atUs}`)
    // A service reports a completed request immediately before it responds.
    if (completed?.atUs === atUs) {
      delivery.operation = completed.operation
      delivery.traceId = completed.traceId
    }
    const { status = 0, body, isReplayed = false } = info ?? {}
    delivery.isAcknowledged = status >= 200 && status < 300
    if (delivery.isAcknowledged && body !== undefined && !isReplayed) delivery.success = body
  }
  return [...calls.values()]
}

/** Returns the stub and the time of each request after which the stub had the same state as before. */
function findRequestsWithoutEffect(steps: readonly TraceStep[]): ReadonlySet<string> {
  const handled = steps.filter(({ kind }) => kind === 'stub')
  return new Set(
    [...Map.groupBy(handled, ({ source }) => source).values()].flatMap((own) =>
      own
        .filter(({ info }, index) => info?.stateHash === own[index - 1]?.info?.stateHash)
        .map(({ source, atUs }) => `${source} ${atUs}`),
    ),
  )
}

function toCall({ source, atUs, info }: TraceStep): Call {
  const [caller = '', callee = ''] = source.replace(/#\d+$/, '').split('>').map(toService)
  return {
    operation: info?.operation,
    traceId: info?.traceId,
    location: info?.location,
    edge: `${caller}>${callee}`,
    callee,
    request: info?.request ?? '',
    body: info?.body ?? '',
    key: info?.idempotencyKey,
    atUs,
    deliveries: [],
  }
}

/** Returns `orders` for `orders-2`, `db:orders` and `db:orders/b`. */
export function toService(name: string): string {
  return name.replace(/^db:/, '').replace(/(?:-\d+|\/.*)$/, '')
}
