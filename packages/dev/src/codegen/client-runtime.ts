/**
 * The source code shared by all generated clients. It implements deadlines, retries and idempotency
 * keys.
 *
 * It is a string that is copied into each client, because clients run where Holdfast is not
 * installed. `test/dev/map/client.slow.test.ts` compiles it and runs it against a real service.
 *
 * Invariants of the generated code:
 *   client-call-meets-deadline: A call ends within its deadline, including all attempts and backoff.
 *   client-attempts-share-one-key: All attempts of a call use the same idempotency key.
 *   possible-effect-is-never-failed: If any attempt may have taken effect, the outcome is `ok`, `refused` or `unknown`,
 *     never `failed`. A 5xx, 408 or 409 response counts as having no effect only if the service says so.
 *   client-attempts-are-bounded: A call makes at most `maxAttempts` attempts, and only one if a retry could take effect
 *     twice.
 *   client-keeps-position-token: Each client keeps a position token and receipts, by the rules of the runtime's
 *     `PositionSession`.
 *
 * Each attempt except the last gets 60% of the remaining time, and backoff doubles from 50 ms to
 * 1 s with full jitter. These constants come from the RPC client.
 */
export const clientRuntime: string = String.raw`/** The outcome of a call. */
export type Outcome<Output, Refusal> =
  /** 'degraded' is present if the response is stale or a fallback, such as 'stale;age=3'. */
  | { readonly kind: 'ok'; readonly value: Output; readonly degraded?: string }
  | { readonly kind: 'refused'; readonly refusal: Refusal; readonly traceId?: string; readonly degraded?: string; readonly body?: ErrorBody }
  /** The call definitely had no effect. */
  | { readonly kind: 'failed'; readonly failure: Failure; readonly idempotencyKey: string | undefined }
  /** The call may have taken effect. */
  | { readonly kind: 'unknown'; readonly failure: Failure; readonly idempotencyKey: string | undefined }

/** The reason that a call did not succeed. */
export interface Failure {
  readonly detail: string
  /** The error code, such as HF_INPUT_INVALID, if there is one. */
  readonly code: string | undefined
  /** The HTTP status, if a response was received. */
  readonly status: number | undefined
  /** Identifies the request in the service's log, if the response names a trace. */
  readonly traceId?: string
  /** For an invalid input: the messages by field, such as 'items.0.sku'. '' is the input as a whole. */
  readonly issues?: Readonly<Record<string, readonly string[]>>
  /** The API's own error body, if it declares one and the response came from the API. */
  readonly body?: ErrorBody
}

/** Options for all calls of a client. */
export interface ClientOptions {
  /** The origin of the service, such as 'https://shop.example'. A path in it replaces the system's base path. */
  readonly origin: string
  /** The token for Authorization. A function is called before each attempt, so it can refresh the token. */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>)
  /** 'include' makes a browser send cookies to another origin. @defaultValue 'same-origin' */
  readonly credentials?: 'omit' | 'same-origin' | 'include'
  /** Further headers for every request, such as an API key. */
  readonly headers?: Readonly<Record<string, string>>
  /** The time limit for a call and all its attempts, in milliseconds. @defaultValue 5000 */
  readonly deadlineMs?: number
  /** The maximum number of attempts per call, including the first. @defaultValue 3 */
  readonly maxAttempts?: number
  /**
   * Keeps the position token, with which queries read this client's own writes. Pass sessionStorage to keep it
   * across reloads, or a store of its own to each user's client on a server.
   * @defaultValue memory, shared by all clients with the same origin
   */
  readonly positionStore?: PositionStore
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>
}

/** The part of the Web Storage interface that keeps the position token. */
export interface PositionStore {
  getItem(key: string): string | null
  setItem(key: string, value: string): void
}

/** Options for a single call. */
export interface CallOptions {
  /** The time limit for this call, in milliseconds. */
  readonly deadlineMs?: number
  readonly signal?: AbortSignal
  /** Receives the status and headers of each response, for example to read Location. */
  readonly onResponse?: (response: Pick<Response, 'status' | 'headers'>) => void
}

/** Options for a call whose idempotency key is chosen by the caller. */
export interface KeyedCallOptions extends CallOptions {
  /** Calls with the same key take effect once and return the same response. @defaultValue a random UUID */
  readonly idempotencyKey?: string
}

interface Operation {
  readonly method: string
  readonly path: string
  readonly isCommand: boolean
  readonly isRepeatable: boolean
  readonly isKeyed: boolean
  /** The header for each input field that is sent as one. */
  readonly headers?: Readonly<Record<string, string>>
  /** Set if the operation reports success with a redirect. */
  readonly redirectStatus?: number
  /** True if the caller reads the body, which the deadline then does not cover. */
  readonly isStreamed?: boolean
  /** Its time replaces the client's deadline, and one attempt may use all of it. */
  readonly upload?: { readonly timeoutMs: number; readonly toBody: (json?: string) => FormData }
}

interface Attempt {
  readonly outcome: Outcome<unknown, unknown>
  /** False if another attempt would have the same result. */
  readonly mayRetry: boolean
  readonly retryAfterMs: number
  readonly response?: Response
}

async function invoke<Output, Refusal>(
  client: ClientOptions,
  operation: Operation,
  input: unknown,
  options: KeyedCallOptions = {},
): Promise<Outcome<Output, Refusal>> {
  const untilMs = performance.now() + (options.deadlineMs ?? operation.upload?.timeoutMs ?? client.deadlineMs ?? 5_000)
  const maxAttempts = operation.isRepeatable ? (client.maxAttempts ?? 3) : 1
  const key = operation.isKeyed ? (options.idempotencyKey ?? crypto.randomUUID()) : undefined
  let last: Outcome<unknown, unknown> = failed('failed', 'the call expired or was aborted before it was sent', key)
  let mayHaveActed = false
  for (let number = 1; number <= maxAttempts; number += 1) {
    const remainingMs = untilMs - performance.now()
    if (remainingMs < 1 || options.signal?.aborted === true) break
    const limitMs = number < maxAttempts && operation.upload === undefined ? remainingMs * 0.6 : remainingMs
    const { outcome, mayRetry, retryAfterMs, response } = await attempt(client, operation, input, {
      key,
      limitMs,
      signal: options.signal,
    })
    if (response !== undefined) options.onResponse?.(response)
    last = outcome
    if (outcome.kind === 'unknown') mayHaveActed = true
    if (!mayRetry || number === maxAttempts) break
    const waitMs = Math.max(retryAfterMs, Math.random() * Math.min(1_000, 50 * 2 ** (number - 1)))
    if (untilMs - performance.now() <= waitMs) break
    await sleep(waitMs, options.signal)
  }
  // An earlier attempt may have taken effect even if the last one was rejected.
  if (last.kind === 'failed' && mayHaveActed) last = { ...last, kind: 'unknown' }
  // The receipts of such a command are lost, so a placeholder for every reader stands for them.
  if (last.kind === 'unknown' && operation.isCommand) updateReceipts(client, Date.now().toString(16).padStart(12, '0').padEnd(40, '0'))
  // The service implements the same contract, so the response is not validated again.
  return last as Outcome<Output, Refusal>
}

async function attempt(
  client: ClientOptions,
  operation: Operation,
  input: unknown,
  bounds: { readonly key: string | undefined; readonly limitMs: number; readonly signal: AbortSignal | undefined },
): Promise<Attempt> {
  const { key, limitMs, signal } = bounds
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, limitMs)
  signal?.addEventListener('abort', abort)
  let stage: 'encoding' | 'token' | 'sent' = 'encoding'
  try {
    const { path, body: json, headers: fromInput } = encodeInput(operation, input)
    const body = operation.upload?.toBody(json) ?? json
    const headers = new Headers(client.headers)
    // The outcome is derived from problem details, which an API with its own error body sends on request.
    headers.set('accept', 'application/problem+json, ' + (headers.get('accept') ?? 'application/json'))
    for (const [name, value] of fromInput) headers.set(name, value)
    headers.set('holdfast-deadline-ms', String(Math.max(1, Math.floor(limitMs))))
    if (typeof body === 'string') headers.set('content-type', 'application/json')
    if (key !== undefined) headers.set('idempotency-key', key)
    stage = 'token'
    const token = typeof client.token === 'function' ? await untilAborted(client.token(), controller.signal) : client.token
    if (token !== undefined) headers.set('authorization', TOKEN_SCHEME + ' ' + token)
    const sent = readPositions(client)
    if (sent.size > 0) headers.set(POSITION, formatPositions(sent, false))
    const receipts = readReceipts(client)
    if (receipts !== undefined) headers.set(RECEIPTS, receipts.join(',') || 'none')
    stage = 'sent'
    const send = client.fetch ?? ((url, init) => fetch(url, init))
    const response = await send(baseUrl(client.origin) + path, {
      method: operation.method,
      headers: Object.fromEntries(headerEntries(headers)),
      ...(body === undefined ? {} : { body }),
      ...(client.credentials === undefined ? {} : { credentials: client.credentials }),
      ...(operation.redirectStatus === undefined ? {} : { redirect: 'manual' }),
      signal: operation.isStreamed && signal ? AbortSignal.any([controller.signal, signal]) : controller.signal,
    })
    advancePositions(client, sent, response.headers.get(POSITION))
    updateReceipts(client, response.headers.get(RECEIPTS))
    if (operation.isStreamed && response.ok) return { outcome: { kind: 'ok', value: response }, mayRetry: false, retryAfterMs: 0, response }
    const text = await response.text()
    if (response.type === 'opaqueredirect' || response.status === operation.redirectStatus)
      return { outcome: { kind: 'ok', value: null }, mayRetry: false, retryAfterMs: 0, response }
    const read = readResponse(response, text, key)
    const degraded = response.headers.get('holdfast-degraded')
    if (degraded === null || 'failure' in read.outcome) return { ...read, response }
    return { ...read, outcome: { ...read.outcome, degraded }, response }
  } catch (error) {
    if (stage === 'encoding')
      return { outcome: failed('failed', String(error), key, undefined, 'HF_INPUT_INVALID'), mayRetry: false, retryAfterMs: 0 }
    const mayRetry = signal?.aborted !== true
    // The error is not quoted, because it may contain the token.
    if (stage === 'token') return { outcome: failed('failed', 'no valid token was available', key), mayRetry, retryAfterMs: 0 }
    // Without a response, the client cannot know whether the request arrived.
    const detail = controller.signal.aborted ? 'no response before the deadline' : String(error)
    return { outcome: failed('unknown', detail, key), mayRetry, retryAfterMs: 0 }
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}

const POSITION = 'holdfast-position'
const POSITION_ENTRY = /^(\w{1,63})=(latest(?:~[\w.]*)?|\d{1,20}\.\d{1,10}\.(?:[0-9a-f]{1,8}\.)?[0-9a-f]{1,16})$/

/** The clients of different services are separate modules, so they share their memory through a global. */
function positionStoreOf(client: ClientOptions): PositionStore {
  if (client.positionStore !== undefined) return client.positionStore
  const key = Symbol.for('holdfast.positions')
  const byOrigin: Map<string, string> = Reflect.get(globalThis, key) ?? new Map()
  Reflect.set(globalThis, key, byOrigin)
  return {
    getItem: (name) => byOrigin.get(name + ' ' + client.origin) ?? null,
    setItem: (name, value) => void byOrigin.set(name + ' ' + client.origin, value),
  }
}

type Positions = Map<string, string>

function parsePositions(text: string | null | undefined): Positions {
  const positions: Positions = new Map()
  for (const entry of (text ?? '').split(',')) {
    const [, service, position] = POSITION_ENTRY.exec(entry.trim()) ?? []
    if (service !== undefined && position !== undefined) positions.set(service, position)
  }
  return positions
}

/** A token has at most 32 entries. A stored 'latest' has a suffix, which tells it from a newer one. */
function formatPositions(positions: Positions, isStored: boolean): string {
  const entries = Array.from(positions, ([service, at]) => service + '=' + (isStored ? at : at.replace(/~.*/, '')))
  return entries.slice(-32).join(',')
}

function readPositions(client: ClientOptions): Positions {
  try {
    return parsePositions(positionStoreOf(client).getItem(POSITION))
  } catch {
    return new Map()
  }
}

/** A reported position replaces the one that was sent. If another call has changed that, the later one is kept. */
function advancePositions(client: ClientOptions, sent: Positions, header: string | null): void {
  if (header === null) return
  const positions = readPositions(client)
  for (const [service, position] of Array.from(parsePositions(header))) {
    const current = positions.get(service)
    if (current !== undefined && current !== sent.get(service) && isLater(current, position)) continue
    positions.delete(service)
    positions.set(service, position === 'latest' ? 'latest~' + Math.random().toString(36) : position)
  }
  try {
    positionStoreOf(client).setItem(POSITION, formatPositions(positions, true))
  } catch {
    // A full or disabled store must not hide the outcome of the call.
  }
}

function isLater(one: string, other: string): boolean {
  if (other === 'latest' || one.startsWith('latest')) return other !== 'latest'
  const [cluster, timeline] = one.split('.')
  const [otherCluster, otherTimeline] = other.split('.')
  if (cluster !== otherCluster) return false
  if (timeline !== otherTimeline) return Number(timeline) > Number(otherTimeline)
  const lsnOf = (position: string): string => position.replace(/.*\./, '').padStart(16, '0')
  return lsnOf(one) > lsnOf(other)
}

const RECEIPTS = 'holdfast-receipts'
const isReceipt = (text: string): boolean => /^[0-9a-f]{40}$/.test(text)

/** A client whose store has lost a receipt sends none, so that its reads are marked as stale. */
const brokenStores = new WeakSet<PositionStore>()

/** Receipts name the events of this client's commands that a read model may not have applied yet. */
function readReceipts(client: ClientOptions): string[] | undefined {
  try {
    const store = positionStoreOf(client)
    return brokenStores.has(store) ? undefined : (store.getItem(RECEIPTS) ?? '').split(',').filter(isReceipt)
  } catch {
    return undefined
  }
}

/** Keeps the 32 youngest receipts. The others become one placeholder per reader, which then reports stale data. */
function updateReceipts(client: ClientOptions, header: string | null): void {
  if (header === null) return
  const changes = header.split(',')
  const remaining = (readReceipts(client) ?? []).filter((each) => !changes.includes('-' + each))
  const all = Array.from(new Set(remaining.concat(changes.filter(isReceipt))))
  all.sort()
  const toPlaceholder = (each: string): string => each.slice(0, 12).padEnd(32, '0') + each.slice(32)
  const kept = all.filter((each) => each !== toPlaceholder(each)).slice(-32)
  const placeholders = new Map<string, string>()
  for (const each of all) if (!kept.includes(each)) placeholders.set(each.slice(32), toPlaceholder(each))
  try {
    positionStoreOf(client).setItem(RECEIPTS, Array.from(placeholders.values()).concat(kept).join(','))
  } catch {
    brokenStores.add(positionStoreOf(client))
  }
}

function untilAborted<T>(value: T | Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason))
    Promise.resolve(value).then(resolve, reject)
  })
}

function headerEntries(headers: Headers): [string, string][] {
  const entries: [string, string][] = []
  headers.forEach((value, name) => entries.push([name, value]))
  return entries
}

function baseUrl(origin: string): string {
  const base = origin.replace(/\/+$/, '')
  return /^(\w+:\/\/[^/]*)?$/.test(base) ? base + BASE_PATH : base
}

interface EncodedInput {
  readonly path: string
  readonly body: string | undefined
  readonly headers: ReadonlyMap<string, string>
}

/** Throws if the input cannot be sent. */
function encodeInput(operation: Operation, input: unknown): EncodedInput {
  const json: unknown = JSON.parse(JSON.stringify(input) ?? 'null')
  const isObject = typeof json === 'object' && json !== null && !Array.isArray(json)
  const fields = new Map<string, unknown>(isObject ? Object.entries(json) : [])
  const path = operation.path.replace(/\{(\w+)\}/g, (_, name: string) => {
    const text = String(fields.get(name) ?? '')
    if (['', '.', '..'].includes(text))
      throw new TypeError("a path parameter is empty, '.' or '..', which would address a different resource")
    fields.delete(name)
    return encodeURIComponent(text)
  })
  const headers = new Map<string, string>()
  for (const [field, name] of Object.entries(operation.headers ?? {})) {
    const value = fields.get(field)
    if (value !== undefined && value !== null)
      headers.set(name, typeof value === 'object' && !Array.isArray(value) ? JSON.stringify(value) : String(value))
    fields.delete(field)
  }
  // Many proxies drop the body of a DELETE request.
  if (operation.method === 'GET' || (operation.method === 'DELETE' && isObject))
    return { path: path + encodeQuery(fields), body: undefined, headers }
  return { path, body: json === null ? undefined : JSON.stringify(isObject ? Object.fromEntries(fields) : json), headers }
}

/** Null, objects and empty arrays have no unambiguous text, so they are sent as name[json]. */
function encodeQuery(fields: ReadonlyMap<string, unknown>): string {
  const query = new URLSearchParams()
  for (const [name, value] of fields) {
    const items: readonly unknown[] = Array.isArray(value) ? value : [value]
    if (items.length === 0 || items.some((item) => typeof item === 'object')) query.append(name + '[json]', JSON.stringify(value))
    else for (const item of items) query.append(name, String(item))
  }
  const text = query.toString()
  return text === '' ? '' : '?' + text
}

/** Retry-After is a number of seconds, or a date by the server's clock. */
function readRetryAfterMs(headers: Headers): number {
  const text = headers.get('retry-after') ?? ''
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1_000
  const nowMs = parseHttpDate(headers.get('date') ?? '') || Date.now()
  return Math.max(0, parseHttpDate(text) - nowMs) || 0
}

/** The asctime form ends with the year, and is in UTC without saying so. */
function parseHttpDate(text: string): number {
  return Date.parse(text.replace(/ \d{4}$/, '$& GMT'))
}

function readResponse(response: Response, text: string, key: string | undefined): Attempt {
  const { status, headers } = response
  const document = tryParseJson(text)
  const retryAfterMs = readRetryAfterMs(headers)
  if (response.ok) {
    if (document !== undefined) return { outcome: { kind: 'ok', value: document.value }, mayRetry: false, retryAfterMs }
    return { outcome: failed('unknown', 'the response is not JSON', key, status), mayRetry: true, retryAfterMs }
  }
  const problem = new Map<string, unknown>(Object.entries(document?.value ?? {}))
  const traceId = problem.get('traceId')
  const extras = {
    ...(typeof traceId === 'string' ? { traceId } : {}),
    ...(problem.has('body') ? { body: problem.get('body') as ErrorBody } : {}),
  }
  const refusal = problem.get('refusal')
  if (typeof refusal === 'string')
    return { outcome: { kind: 'refused', refusal: { code: refusal, data: problem.get('data') }, ...extras }, mayRetry: false, retryAfterMs }
  const effect = problem.get('effect')
  // A proxy can return 503 after it has forwarded the request, and 409 can mean that an earlier attempt is
  // still running. Without an explicit effect, neither status proves that nothing happened.
  const isRejected = status < 500 && status !== 408 && status !== 409
  const kind = effect === 'none' || (effect === undefined && isRejected) ? 'failed' : 'unknown'
  const detail = String(problem.get('detail') ?? problem.get('title') ?? 'no detail')
  const code = problem.get('code')
  const mayRetry = (status >= 500 || status === 429 || status === 409) && headers.get('holdfast-retry') !== 'never'
  const failure = { detail, code: typeof code === 'string' ? code : undefined, status, ...extras, ...groupIssues(problem.get('issues')) }
  return { outcome: { kind, failure, idempotencyKey: key }, mayRetry, retryAfterMs }
}

function groupIssues(issues: unknown): Pick<Failure, 'issues'> {
  if (!Array.isArray(issues)) return {}
  const byField = new Map<string, readonly string[]>()
  for (const issue of issues) {
    const field = String(issue?.path ?? '')
    byField.set(field, [...(byField.get(field) ?? []), String(issue?.message)])
  }
  return { issues: Object.fromEntries(byField) }
}

function tryParseJson(text: string): { readonly value: unknown } | undefined {
  try {
    return { value: text === '' ? null : JSON.parse(text) }
  } catch {
    return undefined
  }
}

function failed(
  kind: 'failed' | 'unknown',
  detail: string,
  key: string | undefined,
  status?: number,
  code?: string,
): Outcome<never, never> {
  return { kind, failure: { detail, code, status }, idempotencyKey: key }
}

function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', wake)
      resolve()
    }
    const timer = setTimeout(wake, ms)
    signal?.addEventListener('abort', wake)
  })
}
`
