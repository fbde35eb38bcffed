/**
 * Writes and parses the problem details documents that represent failures and business errors on
 * the wire.
 *
 * Invariants:
 *   responses-hide-internals: A response never contains a stack trace, SQL, a statement parameter or the message of an
 *     unknown exception. Operators find these in the service's log by trace ID. Only the `results` of a delivery have
 *     the redacted message, because the sender stores the event.
 *   failures-and-refusals-are-distinct: A failure has `code` and `effect`. A business error has `refusal` and `data`.
 *     On a public route it also has the fields of a failure, with its name as the `code`.
 *   public-clients-see-no-dependencies: Public clients receive no details of a dependency's response, such as its name
 *     or address.
 *   hidden-detail-hides-the-fix: If the detail is hidden from a public client, so is the fix, which is meant for
 *     operators. The title of a database error does not describe the database's state to such a client.
 *
 * @see RFC 9457
 */
import { catalog } from '../base/errors/catalog.ts'
import type { Code, Effect } from '../base/errors/code.ts'
import { escapeText } from '../base/errors/escape.ts'
import { HoldfastError, isCode } from '../base/errors/error.ts'
import type { WireResponse } from '../base/world/network.ts'
import { parseJson } from '../model/serialization/json.ts'
import { header, isJson, writeRetryAfter } from './headers.ts'

/** The media type of a problem document. */
export const PROBLEM = 'application/problem+json'

/**
 * The HTTP status of a declared business error: the request was well formed, but the handler
 * refused it.
 */
export const REFUSED_STATUS = 422

/**
 * An outgoing response, with extra fields for telemetry. Its headers are not shared, so stages can
 * modify them.
 */
export interface Reply extends WireResponse {
  readonly headers: Record<string, string>
  cookies?: readonly string[] | undefined
  readonly code: string | undefined
  readonly isReplayed: boolean
}

/**
 * Creates a response from a serialized body. The bytes are the same for the original and for every
 * replay.
 */
export function createReply(status: number, text: string, isReplayed: boolean): Reply {
  // A literal instead of `header.contentType`, because a computed key costs more than the rest of
  // this function.
  const headers: Record<string, string> = {
    'content-type': status >= 400 ? PROBLEM : 'application/json',
  }
  if (isReplayed) headers[header.replayed] = 'true'
  return { status, headers, body: Buffer.from(text, 'utf8'), code: undefined, isReplayed }
}

/** The `Retry-After` delay for a 503 response whose error specifies none, in milliseconds. */
const RETRY_AFTER_MS_DEFAULT = 1_000

const PUBLIC_DATABASE_TITLE = 'the server could not complete the request'

const PUBLIC_FIX =
  'Retry later, with the same idempotency key if the request has one. If the error persists, report the trace ID to the operator of this API.'

/** A 500 is usually a bug or a violated constraint, which waiting does not fix. */
const PUBLIC_INTERNAL_ERROR_FIX =
  'The same request may fail again. Report the trace ID to the operator of this API. If you retry, use the same idempotency key if the request has one.'

/**
 * Creates the response that reports a failure. Without a trace ID, the response can be shared by
 * many requests. `kind` is a short description of an internal error, for callers in the same
 * system. `effect` is what is known about the whole request.
 */
export function problemReply(
  error: HoldfastError,
  traceId?: string,
  {
    kind,
    results,
    effect = error.effect,
    isSecret = false,
    isPublic = false,
    status = catalog[error.code].status,
  }: {
    readonly kind?: string | undefined
    /** The result of each event of a delivery. */
    readonly results?: readonly object[] | undefined
    readonly effect?: Effect
    /** True if the detail must be hidden from this caller, whatever the code. */
    readonly isSecret?: boolean
    /** True if the caller is a client of the public port. */
    readonly isPublic?: boolean
    readonly status?: number | undefined
  } = {},
): Reply {
  const { code, fix, retryHint } = error
  const { title } = catalog[code]
  const isHidden = isSecret || isOperatorOnly(code)
  const publicFix = status === 500 ? PUBLIC_INTERNAL_ERROR_FIX : PUBLIC_FIX
  const document = {
    type: `urn:holdfast:error:${code}`,
    title: isPublic && code.startsWith('HF_DB_') ? PUBLIC_DATABASE_TITLE : title,
    status,
    detail: isHidden
      ? `${kind === undefined ? '' : `${kind}; `}see the server log for details, under trace ${traceId}`
      : error.detail,
    code,
    effect,
    fix: isPublic && isHidden ? publicFix : fix,
    traceId,
    results,
    ...(code === 'HF_INPUT_INVALID' ? { issues: error.data } : {}),
    ...(code === 'HF_UNAUTHENTICATED' ? { data: error.data } : {}),
  }
  const response = createReply(status, JSON.stringify(document), false)
  const retryAfterMs = error.retryAfterMs ?? (status === 503 ? RETRY_AFTER_MS_DEFAULT : undefined)
  if (retryAfterMs !== undefined)
    response.headers[header.retryAfter] = writeRetryAfter(retryAfterMs)
  if (retryHint !== undefined) response.headers[header.retry] = retryHint
  return { ...response, code }
}

/**
 * Returns true if the detail of an error is intended only for operators. This applies to bugs and
 * database errors.
 */
export function isOperatorOnly(code: Code): boolean {
  return catalog[code].status === 500 || code.startsWith('HF_DB_')
}

/**
 * Serializes a business error, for a public route if `route` is given. The body is stored for
 * replays, so its `traceId` is that of the request in which the handler ran.
 */
export function serializeRefusal(
  operation: string,
  refusal: string,
  data: unknown,
  route?: { readonly status: number; readonly traceId: string },
): string {
  const detail = `the request was refused with the business error '${refusal}'`
  return JSON.stringify({
    type: `urn:holdfast:refusal:${operation}:${refusal}`,
    title: `${operation} refused: ${refusal}`,
    status: route?.status ?? REFUSED_STATUS,
    ...(route === undefined ? {} : { detail, code: refusal, traceId: route.traceId }),
    effect: 'none',
    refusal,
    data,
  })
}

/** The parsed fields of an error response. */
export interface Problem {
  /** The error code, if the response has one that is in this version's catalog. */
  readonly code: Code | undefined
  readonly effect: Effect
  readonly refusal: string | undefined
  readonly data: unknown
  readonly detail: string
  readonly fix: string | undefined
  readonly issues: unknown
}

/**
 * Untrusted text is truncated to this many characters before it reaches an error message or a log.
 */
const DETAIL_CHARS_MAX = 300

/** Parses a problem document. Returns `undefined` if the response is not one. */
export function readProblem({ headers, body }: WireResponse): Problem | undefined {
  if (!isJson(headers[header.contentType])) return undefined
  const document = parseFields(body)
  if (document === undefined) return undefined
  const { code, effect, refusal, detail, title, fix } = document
  return {
    code: typeof code === 'string' && isCode(code) ? code : undefined,
    effect: effect === 'none' ? 'none' : 'unknown',
    refusal: typeof refusal === 'string' ? refusal : undefined,
    data: document['data'],
    detail: sanitizeText(detail) ?? sanitizeText(title) ?? 'no detail',
    fix: sanitizeText(fix),
    issues: document['issues'],
  }
}

/**
 * Returns the name of the business error in a reply, if it is one. The name is read from the body,
 * because a replayed response has nothing else.
 */
export function refusalOf(reply: Reply): string | undefined {
  return reply.status >= 400 && reply.code === undefined ? readProblem(reply)?.refusal : undefined
}

function sanitizeText(value: unknown): string | undefined {
  return typeof value === 'string'
    ? escapeText(value.slice(0, DETAIL_CHARS_MAX)).slice(0, DETAIL_CHARS_MAX)
    : undefined
}

function parseFields(body: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  try {
    const document = parseJson(body)
    return typeof document === 'object' && document !== null
      ? Object.fromEntries(Object.entries(document))
      : undefined
  } catch {
    // Proxies often respond with something other than JSON. The status alone then determines the
    // outcome.
    return undefined
  }
}
