/**
 * Records what the system does in response to a request: its calls, writes and workflow steps.
 *
 * A generated workload waits for the system after each request, so everything that happens in
 * between belongs to that request, except for the work of schedules and leaders.
 */
import {
  currentContext,
  EVENTS_PATH,
  header,
  type System,
  type TelemetryEvent,
} from 'holdfast/internal'
import { isObject, type JsonObject } from '../../../map/index.ts'
import type { Table } from '../../checks/data/snapshot.ts'
import { findOperationByRoute, findOperationName } from '../../checks/operations.ts'
import { classifyStatement } from '../../database/classify-statement.ts'
import type { Query } from '../../database/postgres.ts'
import type { StatementHooks } from '../../database/server.ts'
import type { Session } from '../../database/session.ts'
import { CLIENT } from '../../kernel/process.ts'
import type { RoutedRequest } from '../../network/exchange.ts'
import type { Interception } from '../../network/interception.ts'
import type { Call, Commit } from '../../requests/directed-fault.ts'
import { parseBody } from '../../requests/reply.ts'
import type { RunControls, RunObserver } from '../driver.ts'
import type { Disturbance } from './disturbance.ts'

const STUCK_FAILURES_MIN = 7

/** What happened during one request, or one group of requests. */
export class Activity {
  readonly calls: Call[] = []
  /** The calls that succeeded, each with the workflow step that was running. */
  readonly accepted: (Call & { readonly workflowStep: string | undefined })[] = []
  readonly commits: Commit[] = []
  /** The application's statements and the workflow steps that ran. */
  readonly reached: Set<string> = new Set()
  /** The application's statements, in full. */
  readonly statements: (Query & { readonly database: string })[] = []
  /** The workflow step that last wrote each `database.table`. */
  readonly workflowWrites: Map<string, string> = new Map()
  readonly workflowEvents: Extract<TelemetryEvent, { readonly type: 'workflow' }>[] = []
  hasJobs = false
  /** True if PostgreSQL asked the application to retry a transaction. */
  hasSerializationFailure = false

  /** The step that is running. There is none once the compensation has begun. */
  get workflowStep(): string | undefined {
    const last = this.workflowEvents.findLast(({ change }) =>
      /^(?:step-started|compensating)$/.test(change),
    )
    return last?.change === 'step-started' ? last.step : undefined
  }

  /** The number of workflows that have begun to compensate. */
  get compensations(): number {
    const events = this.workflowEvents.filter(({ change }) => change.includes('compensat'))
    return new Set(events.map(({ workflow, id }) => `${workflow} ${id}`)).size
  }

  /** Why a compensation keeps failing. */
  get stuckReason(): string | undefined {
    const last = this.workflowEvents
      .filter(({ change }) => !change.endsWith('-started'))
      .slice(-STUCK_FAILURES_MIN)
    const isStuck = this.compensations > 0 && last.every(({ change }) => change === 'step-failed')
    return isStuck ? last.at(-1)?.detail : undefined
  }

  /** True if there were workflows, and each of them both started and was compensated. */
  get isCompensated(): boolean {
    const all = [
      ...Map.groupBy(this.workflowEvents, ({ workflow, id }) => `${workflow} ${id}`).values(),
    ]
    return (
      all.length > 0 &&
      all.every(
        (own) =>
          own.some(({ change }) => change === 'started') &&
          ['compensated', 'failed'].includes(own.at(-1)?.change ?? ''),
      )
    )
  }
}

/** Matches the strings and numbers in a statement. */
export const LITERAL: RegExp = /'[^']*'?|(?<![\w$])\d+/g

const WRITTEN_TABLE = /\b(?:into|(?<!\b(?:for|key|do)\s+)update|delete\s+from)\s+([\w."]+)/gi

/** Matches each column that an UPDATE sets, and possibly others. */
const ASSIGNED_COLUMN = /(?:\bset\s|,)\s*(?:"(\w+)"|(\w+))\s*=/gi

/** Observes one run. */
export class ActivityObserver implements RunObserver {
  activity: Activity = new Activity()
  disturbance: Disturbance | undefined
  /** The commands that each provider has accepted, as the table `provider.requests`. */
  readonly providers: Map<string, Table> = new Map()
  /** The tables or columns that a schedule or a leader has written. They depend on the time. */
  readonly timed: Set<string> = new Set()
  /** The operations of services that have succeeded. */
  readonly succeeded: Set<string> = new Set()
  readonly #system: System
  readonly #run: RunControls
  readonly #providerKeys = new Set<string>()
  /** The last write of each open transaction. */
  readonly #uncommitted = new WeakMap<Session, string>()

  constructor(system: System, run: RunControls) {
    this.#system = system
    this.#run = run
    for (const server of run.cluster.servers.values())
      server.hooks = this.#createHooks(server.name.replace(/\/.*/, ''))
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type === 'job') this.activity.hasJobs = true
    if (event.type !== 'workflow') return
    this.activity.workflowEvents.push(event)
    this.activity.reached.add(`workflow ${event.workflow} ${event.step} ${event.change}`)
  }

  intercept(routed: RoutedRequest, inner: Interception | undefined): Interception {
    const call = this.#describe(routed)
    const isTimed = isRecurring(currentContext()?.operation)
    const { activity } = this
    if (!isTimed) activity.calls.push(call)
    const outer = isTimed ? undefined : this.disturbance?.intercept(call, routed.from)
    const isToProvider = call.isExternal && call.kind === 'command'
    let stateHash: number | undefined
    return {
      onSend: (controls) => {
        const send = (): void =>
          outer?.onSend === undefined ? controls.send() : outer.onSend(controls)
        return inner === undefined ? send() : inner.onSend({ ...controls, send })
      },
      onServe: () => {
        if (isToProvider) stateHash = this.#run.stubs.hashState(call.callee)
        inner?.onServe?.()
      },
      onResponse: (response) => {
        if (response.status < 300) {
          this.succeeded.add(call.operation)
          const isNew = !isToProvider || this.#addProviderEffect(call, routed, stateHash)
          if (isTimed && isToProvider) this.timed.add(`${call.callee}.requests`)
          if (isNew && !isTimed)
            activity.accepted.push({ ...call, workflowStep: activity.workflowStep })
        }
        const verdicts = [inner?.onResponse?.(response), outer?.onResponse?.(response)]
        return verdicts.includes('lose') ? 'lose' : 'deliver'
      },
      onReceive: (response) => inner?.onReceive?.(response),
    }
  }

  #describe({ from, intended: { service: callee }, request }: RoutedRequest): Call {
    const { method, path } = request
    const kind = findOperationByRoute(this.#system, callee, request)?.kind
    const route = path.replace(/\?.*/, '').replaceAll(/(?<=\/)(?!v\d\/)[^/\d]*\d[^/]*/g, ':id')
    const caller = from.process.service
    return {
      caller,
      callee,
      operation:
        findOperationName(this.#system, callee, request) ??
        (caller === CLIENT ? callee : `${callee} ${method} ${route}`),
      kind: path === EVENTS_PATH ? 'event' : (kind ?? (method === 'GET' ? 'query' : 'command')),
      isExternal: this.#system.external.some(({ name }) => name === callee),
    }
  }

  /** Adds a request to a provider's table, and returns true, unless the provider saw it as a repeat. */
  #addProviderEffect(
    { callee, operation }: Call,
    { request }: RoutedRequest,
    stateHash: number | undefined,
  ): boolean {
    const { method, path, headers, withheldHeaders } = request
    const text = new TextDecoder().decode(request.body)
    const content = `${method} ${path} ${text}`
    const key = headers[header.key] ?? withheldHeaders?.[header.key]
    const id = `${operation} ${key ?? content}`
    const isUnchanged = stateHash !== undefined && stateHash === this.#run.stubs.hashState(callee)
    const isIdempotent = key !== undefined || /^(?:PUT|DELETE)$/.test(method) || isUnchanged
    if (isIdempotent && this.#providerKeys.has(id)) return false
    this.#providerKeys.add(id)
    const body = parseBody(text)
    const row: JsonObject = { operation, ...(isObject(body) ? body : { body }) }
    const rows = [...(this.providers.get(`${callee}.requests`)?.rows ?? []), row]
    this.providers.set(`${callee}.requests`, { rows, key: [], serial: [] })
    return true
  }

  #createHooks(database: string): StatementHooks {
    return {
      delayUs: (session, { text }) => {
        const { changesRows, commits, isUserStatement } = classifyStatement(text)
        if (changesRows && isUserStatement)
          return this.disturbance?.chooseWriteDelayUs(session) ?? 0
        const isDelayed = changesRows || (commits && this.#uncommitted.has(session))
        return isDelayed ? (this.disturbance?.chooseDelayUs() ?? 0) : 0
      },
      onError: (code) => {
        if (code === '40001') this.activity.hasSerializationFailure = true
      },
      onStatement: (session, { text, params }, hasWritten) => {
        const { activity } = this
        const { summary, isUserStatement, isControl, rollsBack } = classifyStatement(text)
        const tables = [...(hasWritten ? text.matchAll(WRITTEN_TABLE) : [])].map(
          ([, name = '']) => `${database}.${name.replaceAll('"', '').replace(/^public\./, '')}`,
        )
        if (isRecurring(session.context?.operation)) {
          // What expires during an outage must not stay undone if the workflow then succeeds.
          const isExpiry =
            this.disturbance?.outageLeftMs !== undefined &&
            tables.every((each) => activity.workflowWrites.has(each))
          for (const name of isExpiry ? [] : narrowToColumns(tables, text)) this.timed.add(name)
          return
        }
        // Some SQL clients write values into the text.
        const statement = summary.replaceAll(LITERAL, '?')
        if (isUserStatement && !isControl) {
          activity.reached.add(`sql ${database} ${statement}`)
          activity.statements.push({ database, text, params })
        }
        const { workflowStep } = activity
        if (workflowStep !== undefined)
          for (const table of tables) activity.workflowWrites.set(table, workflowStep)
        if (hasWritten) this.#uncommitted.set(session, statement)
        const write = this.#uncommitted.get(session)
        if (write === undefined || session.status !== 'idle') return
        this.#uncommitted.delete(session)
        if (rollsBack) return
        const commit = { service: session.client.process.service, write }
        activity.commits.push(commit)
        this.disturbance?.onCommit(commit, session.client)
      },
    }
  }
}

/** True for the operation of a schedule or a leader. */
function isRecurring(operation = ''): boolean {
  return /^\w+(?:@|\.leader:)/.test(operation)
}

/** Returns `table.column` for what a plain UPDATE sets, and the whole tables for any other write. */
function narrowToColumns(tables: readonly string[], text: string): readonly string[] {
  const isPlainUpdate =
    tables.length === 1 && /^\s*update\b/i.test(text) && !/[)\]]\s*=|--|\/\*/.test(text)
  if (!isPlainUpdate) return tables
  return [...text.matchAll(ASSIGNED_COLUMN)].map(
    ([, quoted, plain]) => `${tables[0]}.${quoted ?? plain?.toLowerCase()}`,
  )
}
