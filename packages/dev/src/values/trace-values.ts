/**
 * Keeps the values of recent traces in memory. They are not attributes of the spans, so they reach
 * no exporter, admin port or file.
 *
 * Invariants:
 *   secrets-are-removed-trace-wide: A secret that is found anywhere in a trace is removed from all of its values. That
 *     happens when they are read, because a new token is an SQL parameter before it is a named output.
 *   authenticator-statements-keep-no-values: No parameter or message of an authenticator's statement is kept, because
 *     it can have any part of a credential.
 *   trace-values-are-bounded: About `TOTAL_CHARS_MAX` are kept. The least recently written traces are dropped whole.
 */
import type { Environment, ObservedValues, SpanIds, WireResponse } from 'holdfast/internal'
import { findSecrets, namesSecret, REDACTED, snapshot } from './snapshot.ts'

const TOTAL_CHARS_MAX = 16_000_000
const TRACE_CHARS_MAX = 500_000
/** What a stored value costs besides its text. */
const ENTRY_CHARS = 200
const TRACE_SECRETS_MAX = 1_000
const BODY_BYTES_MAX = 1024 * 1024

/** A shorter secret would match almost any text. */
const SECRET_CHARS_MIN = 3
/** A shorter variable or cookie is a setting, such as `true`. */
const CREDENTIAL_CHARS_MIN = 8

type Field = 'input' | 'output' | 'user' | 'parameters' | 'databaseError'

interface Statement {
  readonly text: string
  readonly params?: readonly unknown[]
}

interface RecordedTrace {
  /** The JSON of each field, by span ID. */
  readonly spans: Map<string, Partial<Record<Field, string>>>
  readonly secrets: Set<string>
  /** The spans whose authenticators have not let them pass. */
  readonly authenticating: Set<string>
  chars: number
}

/** The values of the recent traces of one process. */
export class TraceValues {
  readonly #traces = new Map<string, RecordedTrace>()
  readonly #configuredSecrets: readonly string[]
  #chars = 0

  constructor(environment: Environment) {
    this.#configuredSecrets = Object.entries(environment)
      .filter(
        ([name]) =>
          name !== 'PWD' && (namesSecret(name) || /(^|_)(KEYS?|TOKEN|DSN)(_|$)/.test(name)),
      )
      .flatMap(([, value = '']) => [value, ...value.split(/[\s,]+/)])
      .filter((value) => value.length >= CREDENTIAL_CHARS_MIN)
  }

  /** Records what a span has received or produced. */
  add({ traceId, spanId }: SpanIds, observed: ObservedValues): void {
    const { input, response, output = response && readBody(response), user, credentials } = observed
    const trace = this.#open(traceId)
    if (credentials !== undefined) trace.authenticating.add(spanId)
    if (user !== undefined) trace.authenticating.delete(spanId)
    this.#addSecrets(trace, [...(credentials ?? []), ...readCookies(response)])
    this.#store(trace, spanId, 'input', input)
    this.#store(trace, spanId, 'output', output)
    this.#store(trace, spanId, 'user', user ?? undefined)
  }

  /**
   * Records the parameters of a round trip. Returns false if they belong to an authenticator
   * (authenticator-statements-keep-no-values).
   */
  addStatements(
    { traceId, spanId }: SpanIds,
    parentId: string,
    statements: readonly Statement[],
  ): boolean {
    const trace = this.#open(traceId)
    if (trace.authenticating.has(parentId)) return false
    const lists = statements.map((statement) => {
      const isHidden = mentionsSecret(statement)
      return Object.fromEntries(
        (statement.params ?? []).map((value, index) => [
          `$${index + 1}`,
          isHidden ? REDACTED : value,
        ]),
      )
    })
    if (statements.some(({ params = [] }) => params.length > 0))
      this.#store(trace, spanId, 'parameters', lists.length === 1 ? lists[0] : lists)
    return true
  }

  /** Records PostgreSQL's error for a round trip. Returns it redacted, unless it is another error. */
  addError(
    { traceId, spanId }: SpanIds,
    statements: readonly Statement[],
    error: unknown,
  ): string | undefined {
    if (!(error instanceof Error && 'severity' in error)) return undefined
    const [code = '', detail, hint] = ['code', 'detail', 'hint'].map(
      (name): string => Reflect.get(error, name) ?? '',
    )
    // The detail of a not-null or check violation is the whole row, with any secret columns.
    const hasRow = code === '23502' || code === '23514'
    const quotesOnlyNames = /^(23|42)/.test(code)
    const parts = statements.some(mentionsSecret)
      ? [quotesOnlyNames ? error.message : error.message.replace(/"[^]*"/, REDACTED)]
      : [error.message, hasRow ? '' : detail, hint]
    const text = `${code}: ${parts
      .filter(Boolean)
      .map((part) => String(snapshot(part)))
      .join('; ')}`
    const trace = this.#open(traceId)
    this.#store(trace, spanId, 'databaseError', text)
    return this.#createRedactor(trace)(text)
  }

  /** Returns the redacted values of a trace, by span ID. */
  read(traceId: string): Record<string, Partial<Record<Field, unknown>>> {
    const trace = this.#traces.get(traceId)
    if (trace === undefined) return {}
    const redact = this.#createRedactor(trace)
    const revive = (_: string, value: unknown): unknown => {
      if (typeof value === 'string') return redact(value)
      if (typeof value === 'number') return trace.secrets.has(String(value)) ? REDACTED : value
      if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
      return Object.fromEntries(Object.entries(value).map(([name, each]) => [redact(name), each]))
    }
    return Object.fromEntries(
      Array.from(trace.spans, ([spanId, fields]) => [
        spanId,
        Object.fromEntries(
          Object.entries(fields).map(([name, json]) => [name, JSON.parse(json, revive)]),
        ),
      ]),
    )
  }

  #open(traceId: string): RecordedTrace {
    for (const [oldestId, { chars }] of this.#traces) {
      if (this.#chars <= TOTAL_CHARS_MAX) break
      this.#traces.delete(oldestId)
      this.#chars -= chars
    }
    const trace = this.#traces.get(traceId) ?? {
      spans: new Map(),
      secrets: new Set(),
      authenticating: new Set(),
      chars: 0,
    }
    this.#traces.delete(traceId)
    this.#traces.set(traceId, trace)
    this.#count(trace, ENTRY_CHARS)
    return trace
  }

  #store(trace: RecordedTrace, spanId: string, field: Field, value: unknown): void {
    if (value === undefined) return
    this.#addSecrets(trace, findSecrets(value))
    const json = JSON.stringify(
      trace.chars < TRACE_CHARS_MAX ? snapshot(value) : '[trace too large]',
    )
    trace.spans.set(spanId, { ...trace.spans.get(spanId), [field]: json })
    this.#count(trace, json.length)
  }

  #addSecrets(trace: RecordedTrace, secrets: readonly string[]): void {
    for (const secret of secrets) {
      if (trace.secrets.size > TRACE_SECRETS_MAX) return
      if (secret.length < SECRET_CHARS_MIN || trace.secrets.has(secret)) continue
      trace.secrets.add(secret)
      this.#count(trace, secret.length)
    }
  }

  #count(trace: RecordedTrace, chars: number): void {
    trace.chars += chars
    this.#chars += chars
  }

  #createRedactor({ secrets }: RecordedTrace): (text: string) => string {
    if (secrets.size > TRACE_SECRETS_MAX) return () => REDACTED
    // One secret can contain another, so the longest goes first.
    const all = [...secrets, ...this.#configuredSecrets].toSorted((a, b) => b.length - a.length)
    return (text) => {
      let parts = [text]
      for (const secret of all)
        if (text.includes(secret)) parts = parts.flatMap((part) => part.split(secret))
      return parts.join(REDACTED)
    }
  }
}

/** Parameters have no names, so all of them count as secret if a column or a table does. */
function mentionsSecret({ text }: Statement): boolean {
  return [...new Set(text.match(/[a-z_]\w*/gi))].some(namesSecret)
}

function readBody({ headers, body, stream }: WireResponse): unknown {
  if (stream !== undefined) return `[a stream of ${headers['content-type']}]`
  const isJson = headers['content-type']?.includes('json') === true
  if (!isJson || !(body instanceof Uint8Array) || body.length > BODY_BYTES_MAX) return body
  try {
    return JSON.parse(new TextDecoder().decode(body))
  } catch {
    return body
  }
}

function readCookies(response: WireResponse | undefined): readonly string[] {
  return (response?.cookies ?? [])
    .map((cookie) => [...new URLSearchParams(cookie.split(';', 1)[0]).values()].join())
    .filter((value) => value.length >= CREDENTIAL_CHARS_MIN)
}
