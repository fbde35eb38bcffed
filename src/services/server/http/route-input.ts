/**
 * Builds the input of a request to a declared route from its body, query string, path, headers and
 * cookies.
 *
 * Invariants:
 *   fields-have-one-source: A field that is declared as a header or cookie cannot be sent in any other way, and no
 *     field can be in both the body and the query string.
 *   path-parameters-take-precedence: Path parameters override other fields, because they determined how the request was
 *     routed.
 *   webhook-input-is-signed: A webhook's body is parsed only after its signature has been verified. Its query string is
 *     not signed, so it must have none.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import type { HttpRoute } from '../../../calls/model/contract.ts'
import type { Issue, Schema } from '../../../core/model/schema.ts'
import { andThen, validate } from '../../../core/model/serialization/validate.ts'
import { checkShape } from '../../../core/model/serialization/json.ts'
import {
  decodeTextFields,
  kindOf,
  type TextField,
} from '../../../core/model/serialization/text-fields.ts'
import { isPlainObject } from '../../../core/model/serialization/shape.ts'
import { header } from '../../../core/http/headers.ts'
import { excerpt, malformedError, parseJsonBody, readBytes } from '../body.ts'
import type { Params } from '../router.ts'
import { Upload } from '../streaming/upload.ts'
import type { RequestContext, ServerContext } from '../types.ts'
import { readCookie } from './cookies.ts'
import { assertNotForged } from './csrf.ts'
import { isForm, parseForm, parseQuery, type SentFields } from './form.ts'
import { isOnRawRoute, toRequest } from './raw-route.ts'
import { verifyWebhook } from './webhook.ts'
import { digestIfKeyIsUnsigned } from './webhook-key.ts'

/** The part of the deadline in which an upload must reach its first file. */
const FORM_FIELDS_TIME_RATIO = 0.8

/** Everything that was sent outside the body. */
interface Envelope {
  readonly schema: Schema
  readonly http: HttpRoute
  readonly query: SentFields
  readonly params: Params
  readonly headers: Readonly<Record<string, string>>
}

/**
 * Returns the unvalidated input, as a promise only if it has to wait.
 *
 * @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED, HF_ORIGIN_FORBIDDEN, HF_WEBHOOK_UNVERIFIED
 *   (effect none).
 */
export function readRouteInput(
  { serviceContext, authentication }: ServerContext,
  incoming: RequestContext,
): unknown {
  const { request, route } = incoming
  assert(route.kind === 'operation' && route.operation.http !== undefined, 'the route is declared')
  const { input: schema, http } = route.operation
  const { headers } = incoming.unrestricted
  const assertOwnOrigin = (): void =>
    assertNotForged(request.method, headers, serviceContext.system.http.cors, () =>
      authentication.trustedOrigins(),
    )
  if (isOnRawRoute(incoming)) {
    // A public one must accept forms from other sites, such as the response of an identity provider.
    if (serviceContext.service.authorize[route.operation.name] !== 'anyone') assertOwnOrigin()
    return andThen(readBytes(request), (body) => {
      incoming.rawRequest = toRequest(incoming, body)
    })
  }
  const queryAt = request.path.indexOf('?')
  const query = parseQuery(queryAt === -1 ? '' : request.path.slice(queryAt + 1))
  const envelope = { schema, http, query, params: route.params, headers }
  if (request.method === 'GET' || request.method === 'HEAD')
    return combine(envelope, undefined) ?? (kindOf(schema) === 'scalar' ? undefined : {})
  assertOwnOrigin()
  const { webhook, upload } = http
  if (upload !== undefined) {
    const isKeyed = route.operation.kind === 'command' && route.operation.keyed
    incoming.files = new Upload(serviceContext, upload, { isKeyed })
    return incoming.files
      .open(incoming.unrestricted, incoming.deadline.remainingMs() * FORM_FIELDS_TIME_RATIO)
      .then(
        (form) =>
          combine(envelope, namesOf(form).length > 0 ? form : undefined) ?? emptyInput(schema),
      )
  }
  if (webhook !== undefined && namesOf(query).length > 0)
    throw malformedError('a webhook cannot have a query string, because it is not signed')
  return andThen(readBytes(request), (body) => {
    if (webhook === undefined) return readBody(envelope, body)
    const verified = verifyWebhook(serviceContext, route.qualifiedName, webhook, { headers, body })
    return andThen(verified, ({ eventId }) => {
      incoming.webhook = { eventId, digest: digestIfKeyIsUnsigned(route.operation, body) }
      return readBody(envelope, body)
    })
  })
}

function readBody(envelope: Envelope, bytes: Uint8Array): unknown {
  const contentType = envelope.headers[header.contentType] ?? ''
  if (envelope.http.form === true && isForm(contentType))
    return andThen(parseForm(bytes, contentType), (form) => combine(envelope, form) ?? {})
  const parsed = parseJsonBody(bytes, contentType)
  if (parsed === undefined) return combine(envelope, undefined) ?? emptyInput(envelope.schema)
  if (isPlainObject(parsed))
    return combine(envelope, { texts: new Map(), json: new Map(Object.entries(parsed)) })
  if (combine(envelope, undefined) === undefined) return parsed
  throw malformedError(
    'the request has path parameters or other fields, so the body must be a JSON object',
  )
}

/** A request without any field is an empty object, if the schema insists on an object. */
function emptyInput(schema: Schema): unknown {
  if (kindOf(schema) !== 'object') return undefined
  return andThen(validate(schema, undefined), ({ issues }) =>
    issues === undefined ? undefined : {},
  )
}

/** Returns `undefined` if the request has no body and no fields. */
function combine(envelope: Envelope, body: SentFields | undefined): object | undefined {
  const { schema, query, http } = envelope
  assertSingleSource(http, [...namesOf(query), ...(body === undefined ? [] : namesOf(body))])
  const texts = new Map([...(body?.texts ?? []), ...query.texts, ...readBoundFields(envelope)])
  const json = Object.fromEntries([...(body?.json ?? []), ...query.json])
  if (body === undefined && texts.size === 0 && query.json.size === 0) return undefined
  const input = texts.size === 0 ? json : decodeTextFields(schema, texts, json)
  checkShape(input)
  return input
}

function namesOf({ texts, json }: SentFields): readonly string[] {
  return [...texts.keys(), ...json.keys()]
}

/** Enforces `fields-have-one-source` for the names in the query string and the body. */
function assertSingleSource(http: HttpRoute, names: readonly string[]): void {
  const seen = new Set<string>()
  for (const name of names) {
    const source = describeSource(http, name)
    if (source !== undefined) throw malformedError(`the field '${name}' must be sent as ${source}`)
    if (seen.has(name))
      throw malformedError(`the field '${excerpt(name)}' is in both the query string and the body`)
    seen.add(name)
  }
}

function describeSource({ headers, cookies }: HttpRoute, field: string): string | undefined {
  if (headers !== undefined && Object.hasOwn(headers, field))
    return `the header '${headers[field]}'`
  if (cookies !== undefined && Object.hasOwn(cookies, field))
    return `the cookie '${cookies[field]}'`
  return undefined
}

/** Reads the fields that come from headers, cookies and the path. */
function readBoundFields({ http, headers, params }: Envelope): ReadonlyMap<string, TextField> {
  const fields = new Map<string, TextField>()
  for (const [field, name = ''] of Object.entries(http.headers ?? {})) {
    const value = headers[name.toLowerCase()]
    if (typeof value === 'string') fields.set(field, { values: [value], source: 'header' })
  }
  for (const [field, name = ''] of Object.entries(http.cookies ?? {})) {
    const value = readCookie(headers['cookie'], name)
    if (value !== undefined) fields.set(field, { values: [value] })
  }
  for (const [field, text] of Object.entries(params))
    fields.set(field, { values: [decodeSegment(text)] })
  return fields
}

function decodeSegment(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw malformedError(`'${excerpt(text)}' in the path is not percent-encoded UTF-8`, cause)
  }
}

/**
 * Names the header or cookie in each issue about one. The schema's own message is dropped, because
 * it can quote the value, and a script must not learn the value of an `HttpOnly` cookie.
 */
export function describeRouteIssues(
  { route, rawInput }: RequestContext,
  issues: readonly Issue[],
): readonly Issue[] {
  const http = route.kind === 'operation' && route.isPublic ? route.operation.http : undefined
  if (http === undefined) return issues
  return issues.map((issue) => {
    const [first] = issue.path ?? []
    const field = typeof first === 'object' ? first.key : first
    // An issue about the input as a whole can quote all of it.
    if (field === undefined && http.cookies !== undefined)
      return { message: 'the input is invalid' }
    const source = describeSource(http, String(field))
    const isAbsent = field !== undefined && !Object.hasOwn(Object(rawInput), field)
    if (http.upload !== undefined && source === undefined && isAbsent)
      return { path: issue.path, message: 'is missing. A form must send it before the files' }
    return source === undefined
      ? issue
      : { path: issue.path, message: `${source} is missing or invalid` }
  })
}
