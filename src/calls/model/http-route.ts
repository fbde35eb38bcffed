/**
 * The options of a public route beyond its method, path and statuses, and their validation.
 *
 * Headers and cookies become fields of the input, so one schema validates the whole request and
 * internal callers can pass the same values (ADR 0046).
 */
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import type { ErrorStatus } from './error-status.ts'
import { EXTERNAL_ROUTE_OPTIONS, type ExternalRouteOptions } from './external-route.ts'
import { describeUnknownOption } from '../../core/model/options.ts'
import type { UploadOptions } from './upload.ts'

/** The names of an input's fields. For a union, the fields of every option. */
export type FieldName<Input> = unknown extends Input
  ? string
  : Input extends object
    ? keyof Input & string
    : never

/** How a public route reads a request, and how it is documented. */
export interface RouteOptions<Field extends string = string> {
  /** One line that describes the operation in OpenAPI and in generated clients. */
  readonly summary?: string
  /** A longer description for OpenAPI, in CommonMark. */
  readonly description?: string
  /**
   * The input fields that come from request headers, such as `{ locale: 'accept-language' }`. Like
   * all input, they must not change when a request is retried with the same idempotency key. An
   * external service receives these fields as headers.
   *
   * @defaultValue none
   */
  readonly headers?: { readonly [K in Field]?: string }
  /** The input fields that come from cookies, such as `{ cartId: 'cart' }`. @defaultValue none */
  readonly cookies?: { readonly [K in Field]?: string }
  /**
   * Accepts URL-encoded and multipart forms as well as JSON, with at most 1,000 fields and no files.
   * An external service receives a URL-encoded form instead of JSON.
   *
   * @defaultValue false
   */
  readonly form?: boolean
  /** Makes a command receive files, which its `withUpload` handler reads. @defaultValue none */
  readonly upload?: UploadOptions
  /**
   * Verifies the sender's signature before the body is parsed. The command needs an
   * `idempotencyKey`, and with `'from-caller'` the key is the sender's event ID.
   *
   * @defaultValue none
   */
  readonly webhook?: Webhook
}

/**
 * The signature schemes that are built in: Standard Webhooks (`webhook-signature`), Stripe
 * (`stripe-signature`) and GitHub (`x-hub-signature-256`).
 */
export type WebhookScheme = 'standard' | 'stripe' | 'github'

/** How the sender of a webhook signs its requests. */
export interface Webhook {
  readonly scheme: WebhookScheme | WebhookVerifier
  /**
   * How far the signed timestamp may be from the current time, in either direction. GitHub signs no
   * timestamp.
   *
   * @defaultValue 5 minutes
   */
  readonly tolerance?: Duration
}

/** Verifies a webhook. Returns `undefined` or throws to reject it with HF_WEBHOOK_UNVERIFIED. */
export type WebhookVerifier = (
  request: WebhookRequest,
) => VerifiedWebhook | undefined | Promise<VerifiedWebhook | undefined>

/** A webhook that has not been verified yet. */
export interface WebhookRequest {
  /** The body, exactly as it was received. */
  readonly body: Uint8Array
  /** All request headers, by lowercase name. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The configured secrets or public keys. There are several during a rotation. */
  readonly secrets: readonly string[]
  /**
   * Returns true if `signature` is the HMAC of the concatenated `parts` under any of the secrets. It
   * compares in constant time. The defaults are SHA-256 and hexadecimal.
   */
  readonly isHmac: (
    signature: string | undefined,
    parts: readonly (string | Uint8Array)[],
    options?: {
      readonly algorithm?: 'sha1' | 'sha256' | 'sha512'
      readonly encoding?: 'hex' | 'base64'
    },
  ) => boolean
}

/** What a valid signature establishes. */
export interface VerifiedWebhook {
  /** The sender's ID of the event. Required if the command has `idempotencyKey: 'from-caller'`. */
  readonly eventId?: string | undefined
  /** The signed time in Unix milliseconds. If present, it is checked against `tolerance`. */
  readonly timestampMs?: number
}

/** The options that only a Holdfast service supports, and an external service does not. */
export const SERVER_ROUTE_OPTIONS = ['cookies', 'webhook', 'upload'] as const

/** The names of all `RouteOptions`. */
export const ROUTE_OPTIONS: readonly string[] = [
  'summary',
  'description',
  'headers',
  'form',
  ...SERVER_ROUTE_OPTIONS,
]

/** Matches a header or cookie name (RFC 9110, section 5.6.2). */
export const HTTP_TOKEN: RegExp = /^[\w!#$%&'*+.^`|~-]+$/

/** Holdfast's own protocol, credentials, and headers that describe the connection or the body. */
const RESERVED_HEADER =
  /^(holdfast-.*|idempotency-key|traceparent|tracestate|baggage|cookie|(proxy-)?authorization|content-(type|length|encoding)|connection|transfer-encoding)$/i

const ROUTE = /^(GET|POST|PUT|PATCH|DELETE) \/\S*$/

interface RoutedOperation {
  readonly kind: 'command' | 'query'
  readonly keyed?: boolean
  readonly isKeyOptional?: true
  readonly streaming?: { readonly kind: string }
  readonly http: (RouteOptions & ServedRoute) | undefined
}

interface ServedRoute extends ExternalRouteOptions {
  readonly route: string
  readonly status?: number
  readonly errorStatus?: ErrorStatus
}

/** Lists what is wrong with the route of an operation that a Holdfast service implements. */
export function findRouteProblems(operation: RoutedOperation): string[] {
  const { kind, keyed = false, isKeyOptional = false, streaming, http } = operation
  if (http === undefined || streaming?.kind === 'raw') return []
  const { route, status = 200, form = false, webhook } = http
  const problems = [...findBindingProblems(http), ...findErrorStatusProblems(http)]
  for (const option of EXTERNAL_ROUTE_OPTIONS)
    if (http[option] !== undefined) problems.push(`http.${option} is only for external services`)
  if (!ROUTE.test(route))
    problems.push(
      `http.route must be GET, POST, PUT, PATCH or DELETE and a path, not '${route}'. HEAD and OPTIONS are answered automatically`,
    )
  if (!/^(20[0-6]|30[12378])$/.test(String(status)))
    problems.push(`http.status must be a success or a redirect, not ${status}`)
  if ((form || webhook !== undefined) && route.startsWith('GET '))
    problems.push('http.form and http.webhook need a method that has a body, such as POST')
  if (webhook !== undefined)
    problems.push(...findWebhookProblems(webhook, kind === 'command' && keyed && !isKeyOptional))
  return problems
}

function findErrorStatusProblems({ errorStatus = {} }: ServedRoute): string[] {
  return Object.entries(errorStatus)
    .filter(([, status]) => typeof status !== 'number' || status < 400 || status > 499)
    .map(([name]) => `http.errorStatus.${name} must be a single 4xx status`)
}

function findBindingProblems(http: RouteOptions & ServedRoute): string[] {
  const headers = Object.entries(http.headers ?? {})
  const bindings = [...headers, ...Object.entries(http.cookies ?? {})]
  const inPath = http.route
    .split('/')
    .flatMap((part) => (part.startsWith(':') ? part.slice(1) : []))
  const fields = [...inPath, ...bindings.map(([field]) => field)]
  return [
    ...bindings
      .filter(([, name]) => typeof name !== 'string' || !HTTP_TOKEN.test(name))
      .map(([field]) => `the field '${field}' needs the name of a header or cookie, as a string`),
    ...headers
      .filter(([, name]) => typeof name === 'string' && RESERVED_HEADER.test(name))
      .map(([, name]) => `http.headers cannot read '${name}', which Holdfast handles itself`),
    ...fields
      .filter((field, index) => fields.indexOf(field) !== index)
      .map((field) => `the field '${field}' can come from only one of path, header and cookie`),
  ]
}

function findWebhookProblems(webhook: Webhook, isKeyed: boolean): string[] {
  const { scheme, tolerance } = webhook
  if (typeof scheme !== 'function' && !['standard', 'stripe', 'github'].includes(scheme))
    return ["http.webhook.scheme must be 'standard', 'stripe', 'github' or a function"]
  const unknown = describeUnknownOption(webhook, ['scheme', 'tolerance'])
  if (unknown !== undefined) return [`http.webhook: ${unknown}`]
  if (!isKeyed)
    return [
      "a webhook must be a command with an idempotency key. Add `idempotencyKey: 'from-caller'`",
    ]
  if (tolerance === undefined) return []
  if (scheme === 'github') return ['GitHub signs no timestamp, so remove http.webhook.tolerance']
  // This throws if the duration is invalid.
  durationMs(tolerance)
  return []
}
