/**
 * One connection to a private server. Each method returns once the backend can do no more.
 */
import { HoldfastError, needsCustomPlan } from 'holdfast/internal'
import {
  type BackendResponse,
  decodeRows,
  type EncodedMessages,
  encodeParameters,
  parseResponse,
  parseRowCount,
  toColumn,
  Writer,
} from '../../../wire/index.ts'
import { progress, stopwatchMs } from '../../kernel/real-timers.ts'
import type { ExecutionOutcome } from '../execute.ts'
import type { Notification, Query } from '../postgres.ts'
import { withoutTimeouts } from '../session-settings.ts'
import { ConnectionLostError } from '../statement.ts'
import { findWireRequest, type TransactionStatus } from '../wire-session.ts'
import { callThread } from './bridge.ts'
import type { Request } from './server-thread.ts'
import { withVirtualKeywords } from './virtual-functions.ts'

/** Why a statement has not ended. `snapshot` is the wait of SERIALIZABLE READ ONLY DEFERRABLE. */
export type Wait =
  | { readonly waitsFor: 'lock' | 'snapshot' }
  | { readonly waitsFor: 'time'; readonly us: number }

/** How far a statement got. */
export type Step = ExecutionOutcome | Wait

/** The real time that one statement may take without waiting for another session. */
const STATEMENT_MS_MAX = 60_000

/** The maximum number of prepared statements. Some programs put values in the text. */
const PREPARED_MAX = 1_000

const HAS_PLAN = /^\s*(?:select|insert|update|delete|with)\b/i

/** The server otherwise uses generic plans, which save time. */
const USE_CUSTOM_PLANS: Query = {
  text: 'set plan_cache_mode = force_custom_plan',
  params: undefined,
}

/** These take precedence over the defaults of the database and the role. */
const STARTUP = Object.entries({
  user: 'postgres',
  database: 'postgres',
  deadlock_timeout: '1ms',
  log_lock_waits: 'on',
  log_min_messages: 'log',
  log_error_verbosity: 'default',
  lc_messages: 'C',
  statement_timeout: '0',
  lock_timeout: '0',
  idle_session_timeout: '0',
  idle_in_transaction_session_timeout: '0',
})

const writer = new Writer()
let backendCount = 0

/** Where a backend is. `findWaitEvent` asks another backend what this one is waiting for. */
export interface BackendOptions {
  readonly server: number
  readonly path: string
  readonly findWaitEvent: (pid: number) => string | undefined
}

/** A session on a private server. */
export class Backend {
  readonly pid: number
  status: TransactionStatus = 'idle'
  /** True once the server has ended the session. */
  isClosed = false
  readonly #id = (backendCount += 1)
  readonly #options: BackendOptions
  readonly #prepared = new Map<string, string>()
  readonly #notifications: Notification[] = []
  #statementCount = 0
  #query: Query = { text: '', params: undefined }

  /** @throws HF_CONFIG_INVALID if the server refuses the connection. */
  constructor(options: BackendOptions) {
    this.#options = options
    callThread({ kind: 'connect', id: this.#id, server: options.server, path: options.path })
    writer.startup(STARTUP)
    let reply = callThread(this.#createSend())
    while (reply.kind === 'silent') reply = callThread({ kind: 'await', id: this.#id })
    if (reply.kind !== 'ready') {
      const reason = reply.kind === 'closed' ? parseResponse(reply.bytes).error?.message : undefined
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the simulator's PostgreSQL server refused a connection: ${reason ?? 'it has stopped'}`,
      })
    }
    this.pid = reply.pid
  }

  start(query: Query): Step {
    if (needsCustomPlan(query.text)) this.start(USE_CUSTOM_PLANS)
    this.#query = query
    const request = findWireRequest(query)
    const text = withVirtualKeywords(withoutTimeouts(request?.describes ?? query.text))
    if (query.params === undefined) writer.query(text)
    else {
      const name = request === undefined ? this.#prepare(text) : ''
      if (name === '') writer.parse('', text, request?.parameterTypes)
      if (request?.describes === undefined) {
        writer.bind(name, encodeParameters(query.params), request?.resultFormats)
        writer.describePortal()
        writer.execute()
      } else writer.describeStatement(name)
      writer.sync()
    }
    return this.#run(this.#createSend())
  }

  /** Continues a statement whose wait is over. */
  resume(): Step {
    return this.#run({ kind: 'resume', id: this.#id })
  }

  /** Cancels a waiting statement, or ends a sleep whose time has passed. */
  interrupt(): Step {
    return this.#run({ kind: 'interrupt', id: this.#id })
  }

  /** Returns the notifications that have been committed since the last call. */
  takeNotifications(): readonly Notification[] {
    return this.#notifications.splice(0)
  }

  /** Ends the session and releases its locks. No statement may be waiting. */
  close(): void {
    this.isClosed = true
    callThread({ kind: 'close', id: this.#id })
  }

  /** Returns the name of the prepared statement, or an empty string if it is not prepared. */
  #prepare(text: string): string {
    const known = this.#prepared.get(text)
    if (known !== undefined) return known
    if (this.#statementCount >= PREPARED_MAX || !HAS_PLAN.test(text)) return ''
    const name = `s${this.#statementCount++}`
    this.#prepared.set(text, name)
    writer.parse(name, text)
    return name
  }

  #createSend(): Request {
    return { kind: 'send', id: this.#id, bytes: new Uint8Array(writer.take()) }
  }

  #run(request: Request): Step {
    let sinceMs: number | undefined
    for (let reply = callThread(request); ; reply = callThread({ kind: 'await', id: this.#id })) {
      if ('bytes' in reply) return this.#finish(reply.bytes, reply.kind === 'closed')
      if (reply.kind === 'waiting') return { waitsFor: 'lock' }
      if (reply.kind === 'sleeping') return { waitsFor: 'time', us: reply.seconds * 1e6 }
      const event = this.#options.findWaitEvent(this.pid)
      if (event === 'SafeSnapshot' && request.kind === 'send') {
        callThread({ kind: 'suspend', id: this.#id })
        return { waitsFor: 'snapshot' }
      }
      Atomics.add(progress, 0, 1)
      if (stopwatchMs() - (sinceMs ??= stopwatchMs()) > STATEMENT_MS_MAX)
        throw stalledError(this.#query, event)
    }
  }

  #finish(bytes: Uint8Array, isClosed: boolean): ExecutionOutcome {
    const { params, shape } = this.#query
    const encoded: EncodedMessages | undefined =
      typeof shape === 'object' ? { rows: [], notices: [], notifications: [] } : undefined
    const response = parseResponse(bytes, encoded)
    this.isClosed ||= isClosed
    this.status = toStatus(response)
    this.#notifications.push(...response.received)
    const { error, tag, isParsed } = response
    if (isClosed) return { error: new ConnectionLostError() }
    if (error !== undefined) {
      // A statement that was not parsed, or that a migration has made stale, is prepared again.
      this.#prepared.delete(withVirtualKeywords(withoutTimeouts(this.#query.text)))
      hideProcessIds(error)
      return { error: Object.assign(error, encoded && { notices: encoded.notices, isParsed }) }
    }
    if (params === undefined) return { result: { rows: [], rowCount: 0 } }
    if (typeof shape !== 'object')
      return { result: decodeRows(response, (response.fields ?? []).map(toColumn), shape) }
    // The shape of a query determines the type of its rows.
    return { result: { ...encoded, tag, rowCount: parseRowCount(tag) } as never }
  }
}

function toStatus({ isInTransaction, isFailed }: BackendResponse): TransactionStatus {
  if (isFailed) return 'failed'
  return isInTransaction ? 'open' : 'idle'
}

/** A deadlock's detail has process IDs, which differ between runs and would reach a program's log. */
function hideProcessIds(error: Error & { detail?: unknown }): void {
  if (typeof error.detail === 'string')
    error.detail = error.detail.replaceAll(/\b(process) \d+/gi, '$1 0')
}

function stalledError({ text }: Query, event: string | undefined): HoldfastError {
  const cause = event === undefined ? '' : `, and is waiting for ${event}`
  return new HoldfastError('HF_SIM_STALLED', {
    detail: `a statement has run for ${STATEMENT_MS_MAX / 1_000} s of real time${cause}: ${text.slice(0, 200)}`,
    fix: 'Simulated time does not pass while a statement runs. End its loop, or give it less data.',
  })
}
