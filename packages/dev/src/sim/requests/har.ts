/**
 * Converts captured HTTP traffic (HAR 1.2) to a recording.
 *
 * Invariants:
 *   H1. A recording has no response, cookie or Authorization header, and only headers from a fixed
 *       list. It has no email address, and no value whose name or form marks it as a secret.
 *   H2. An ID or token that an earlier response contained becomes a reference to that response.
 */
import { HoldfastError, redactText, type System } from 'holdfast/internal'
import { asObject, FORM_TYPE, JSON_TYPE } from '../../codegen/index.ts'
import { asArray, type JsonObject } from '../../map/index.ts'
import { namesSecret } from '../../values/index.ts'
import { namesId, toSingular, toWords } from '../checks/data/names.ts'
import { findOperationByRoute } from '../checks/operations.ts'
import { entityOf } from './known-values.ts'
import { type RecordedRequest, REQUESTS_MAX, SECRET } from './recording.ts'
import { parseBody, parseCookies, type Reply, toReply } from './reply.ts'
import { findToken, PASSWORD } from './session.ts'
import { fieldOf, listLeaves, mapLeaves } from './json-leaves.ts'
import { formatReference } from './step.ts'

interface Exchange {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, string>>
  readonly body: unknown
  readonly reply: Reply
}

const KEPT_HEADER =
  /^(?:content-type|origin|if-match|(?:x-)?idempotency-key|x-[cx]srf-token|x-requested-with|x-(?:tenant|org\w*|user)(?:-id)?)$/
/** Headers that clients and proxies add, and that a replay does not need. */
const ROUTINE_HEADER =
  /^(?::|accept|sec-|if-|x-forwarded-|trace)|^(?:authorization|cookie|host|connection|content-length|transfer-encoding|user-agent|referer|cache-control|pragma|priority)$/
/** Parameters that carry credentials in a URL, although a body can have harmless fields of these names. */
const SECRET_PARAMETER = /^(?:key|sig|code|sid|session|ticket|hmac|hash)$/i
const SIGN_IN_PATH = /(?:log|sign)[-_]?(?:in|up)|register|auth|session|verify|callback/i
const NOT_API =
  /\.(?:css|m?js|map|ico|png|jpe?g|gif|svg|webp|woff2?)$|^\/(?:(?:ready|live|health)z$|metrics$)/
const EMAIL = /[\w.+-]{1,64}(?:@|%40)[\w-]+(?:\.[\w-]+)+/g
/** A long word with digits or capitals in it, other than a UUID. */
const TOKEN =
  /(?<![\w+=-])(?![\da-f]{8}-[\da-f]{4}-)(?=[a-z_-]{0,19}[A-Z\d])[\w+=-]{20,}(?:\.[\w-]{8,})*/g
/** A shorter value can equal one in a response by chance. */
const DISTINCTIVE_CHARS_MIN = 8

/**
 * Returns the requests of a HAR document, and a reason for each entry that was left out. With a
 * `system`, it keeps only the requests to that system.
 *
 * @throws HF_USAGE (effect none) with the place at which the document is invalid.
 */
export function convertHar(
  har: unknown,
  file: string,
  system?: System,
): { readonly requests: readonly RecordedRequest[]; readonly skipped: readonly string[] } {
  const { entries } = asObject(asObject(har)['log'])
  if (!Array.isArray(entries)) throw invalid(`${file}: log.entries must be an array`)
  const all = entries.map((entry, index) =>
    readEntry(asObject(entry), `${file}: log.entries[${index}]`),
  )
  const byHost = Map.groupBy(
    all.filter(({ url }) => !NOT_API.test(url.pathname)),
    ({ url }) => url.host,
  )
  const [[host] = []] = [...byHost].toSorted(([, one], [, other]) => other.length - one.length)
  const usable = all.filter((each) => findObstacle(each, host, system) === undefined)
  const converter = new Converter(usable)
  return {
    requests: usable
      .slice(0, REQUESTS_MAX)
      .map((each, index) => converter.convert(each, index + 1)),
    skipped: [
      ...all.flatMap((each) => findObstacle(each, host, system) ?? []),
      ...usable
        .slice(REQUESTS_MAX)
        .map(() => `a request after the first ${REQUESTS_MAX}. Record fewer at a time`),
      ...usable
        .flatMap(listDroppedHeaders)
        .map((name) => `the header ${name}. Add it to \`headers\` if it is needed`),
    ],
  }
}

function invalid(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail,
    fix: 'Export the requests again as HAR, with their content.',
  })
}

function readEntry({ request, response }: JsonObject, place: string): Exchange {
  const { method, url: address, headers: sent, postData } = asObject(request)
  const { status, headers: received, content } = asObject(response)
  const url = URL.parse(String(address))
  if (typeof method !== 'string' || url === null || typeof status !== 'number')
    throw invalid(`${place} must have request.method, request.url and response.status`)
  const headers = Object.fromEntries(listHeaders(sent))
  const text = readContent(asObject(postData))
  const type = headers['content-type'] ?? ''
  const body = FORM_TYPE.test(type)
    ? toFields(new URLSearchParams(text))
    : JSON_TYPE.test(type)
      ? parseBody(text)
      : text || undefined
  const cookies = listHeaders(received).flatMap(([name, value]) =>
    name === 'set-cookie' ? value.split('\n') : [],
  )
  const reply = toReply({
    status,
    cookies,
    headers: Object.fromEntries(listHeaders(received)),
    text: readContent(asObject(content)),
  })
  return { method, url, headers, body, reply }
}

function listHeaders(list: unknown): readonly (readonly [string, string])[] {
  return asArray(list)
    .map(asObject)
    .map(({ name, value }) => [String(name).toLowerCase(), String(value)])
}

function readContent({ text, encoding }: JsonObject): string {
  if (typeof text !== 'string') return ''
  return encoding === 'base64' ? Buffer.from(text, 'base64').toString() : text
}

function toFields(params: URLSearchParams): JsonObject {
  return Object.fromEntries(
    [...params].map(([name, value]) => [
      name,
      params.getAll(name).length > 1 ? params.getAll(name) : value,
    ]),
  )
}

function findObstacle(
  { method, url, body }: Exchange,
  host: string | undefined,
  system: System | undefined,
): string | undefined {
  if (NOT_API.test(url.pathname)) return 'a static file or a health check'
  if (url.host !== host) return `a request to ${url.host}, because most went to ${host}`
  if (!/^(?:GET|POST|PUT|PATCH|DELETE)$/.test(method)) return `a ${method} request`
  if (
    system?.services.every(
      ({ name }) => !findOperationByRoute(system, name, { method, path: url.pathname }),
    )
  )
    return 'a request that no contract declares, such as one to the console or a stub'
  return typeof body === 'string' ? 'a body that is neither JSON nor a URL-encoded form' : undefined
}

function listDroppedHeaders({ headers }: Exchange): readonly string[] {
  return Object.keys(headers).filter(
    (name) =>
      !KEPT_HEADER.test(name) && !ROUTINE_HEADER.test(name) && name !== findTokenHeader(headers),
  )
}

/** Finds a header such as `X-Auth-Token` that takes the place of `Authorization`. */
function findTokenHeader(headers: Exchange['headers']): string | undefined {
  if ('authorization' in headers) return undefined
  return Object.keys(headers).find(
    (name) => /(?:token|api-?key|auth)$/.test(name) && !/[cx]srf/.test(name),
  )
}

function listCredentials({ headers }: Exchange): readonly string[] {
  const { authorization, cookie = '' } = headers
  const key = headers[findTokenHeader(headers) ?? '']
  const cookies = Object.values(parseCookies(cookie.split(';'))).filter(
    (each) => each.length >= DISTINCTIVE_CHARS_MIN,
  )
  return [authorization?.split(' ').at(-1) ?? key ?? cookies].flat()
}

class Converter {
  /** The credentials that any request has presented. */
  readonly #presented: ReadonlySet<string>
  /** The user of each credential. */
  readonly #users = new Map<string, string>()
  readonly #produced: {
    readonly text: string
    readonly names: readonly string[]
    readonly reference: string
  }[] = []
  readonly #sent = new Set<string>()
  readonly #passwords = new Map<string, string>()
  readonly #emails = new Map<string, string>()

  constructor(all: readonly Exchange[]) {
    this.#presented = new Set(all.flatMap(listCredentials))
  }

  convert(exchange: Exchange, id: number): RecordedRequest {
    const { method, url, reply } = exchange
    const clean = (value: unknown): unknown =>
      mapLeaves(value, (leaf, path) =>
        this.#replace(leaf, path.findLast(namesSecret) ?? fieldOf(path)),
      )
    const path = url.pathname
      .split('/')
      .map((segment, index, all) =>
        /^[a-z-]*$|^v\d$/.test(segment)
          ? segment
          : this.#replace(segment, `${toSingular(all[index - 1] ?? '')} id`),
      )
    const headers = Object.entries(exchange.headers)
      .filter(([name]) => KEPT_HEADER.test(name))
      .map(([name, value]) => {
        if (name.endsWith('idempotency-key')) return [name, 'generated']
        return [
          name,
          name === 'content-type' || name === 'origin' ? value : this.#replace(value, name),
        ]
      })
    const [, scheme = 'Bearer'] = /^(\w+) /.exec(exchange.headers['authorization'] ?? '') ?? []
    const tokenHeader = findTokenHeader(exchange.headers)
    const query = mapLeaves(toFields(url.searchParams), (leaf, [name = '']) =>
      this.#replace(leaf, SECRET_PARAMETER.test(name) ? 'secret' : name),
    )
    const request = {
      id,
      request: `${method} ${path.join('/')}`,
      ...this.#identify(exchange),
      ...(scheme !== 'Bearer' && { scheme }),
      ...(url.search !== '' && { query }),
      ...(tokenHeader !== undefined && { tokenHeader }),
      ...(headers.length > 0 && { headers: Object.fromEntries(headers) }),
      ...(exchange.body !== undefined && { body: clean(exchange.body) }),
      ...(reply.kind !== 'ok' && { succeeds: false }),
    }
    const { body, location, cookies } = reply
    for (const [place, value] of listLeaves({ body, location, cookies })) {
      const name = toWords(fieldOf(place))
      const entities = [
        toSingular(fieldOf(place.slice(0, -1))),
        entityOf({ route: request.request, service: '' }, ''),
      ]
      const names = [name, ...entities.map((entity) => `${entity}_${name}`)]
      this.#produced.push({ text: String(value), names, reference: formatReference(id, place) })
    }
    return request
  }

  /** Requests belong to the same user if one presents a credential that the other presented or received. */
  #identify(exchange: Exchange): Pick<RecordedRequest, 'user' | 'signsIn'> {
    const { body, cookies = {} } = exchange.reply
    const presented = listCredentials(exchange)
    const issued = [findToken(body) ?? '', ...Object.values(cookies)].filter(
      (each) => this.#presented.has(each) && !this.#users.has(each) && !presented.includes(each),
    )
    if (presented.length + issued.length === 0) return {}
    const [user = `user-${new Set(this.#users.values()).size + 1}`] = presented.flatMap(
      (each) => this.#users.get(each) ?? [],
    )
    for (const each of [...presented, ...issued]) this.#users.set(each, user)
    // A session's cookie can be renewed by any response.
    const isRenewal =
      presented.length > 0 &&
      findToken(body) === undefined &&
      !SIGN_IN_PATH.test(exchange.url.pathname)
    return issued.length > 0 && !isRenewal ? { user, signsIn: true } : { user }
  }

  #replace(value: unknown, field: string): unknown {
    if (typeof value !== 'string' && typeof value !== 'number') return value
    const text = String(value)
    if (/pass(?:word|wd|phrase)|^(?:pass|pwd)$/i.test(field))
      return substitute(this.#passwords, text, (count) => PASSWORD + (count || ''))
    const isSecret =
      namesSecret(field) ||
      this.#presented.has(text) ||
      (/code$/i.test(field) && /^\d{6,8}$/.test(text))
    const sources = this.#sent.has(text) ? [] : this.#produced.filter((each) => each.text === text)
    const source =
      isSecret || text.length >= DISTINCTIVE_CHARS_MIN
        ? sources[0]
        : sources.find(
            ({ names }) =>
              namesId(field) &&
              names.some((name) => name !== 'id' && `_${toSingular(field)}`.endsWith(`_${name}`)),
          )
    if (source !== undefined) return source.reference
    if (isSecret) return SECRET
    if (typeof value === 'number') return value
    // A value that the client chose stays as it is, even if responses repeat it.
    if (!/^\d+$/.test(text)) this.#sent.add(text)
    return redactText(text)
      .replaceAll(EMAIL, (email) =>
        substitute(
          this.#emails,
          email.replace('%40', '@').toLowerCase(),
          (count) => `person${count + 1}@example.com`,
        ),
      )
      .replaceAll(TOKEN, SECRET)
  }
}

/** Returns the same substitute for each occurrence of a value. */
function substitute(
  known: Map<string, string>,
  value: string,
  create: (count: number) => string,
): string {
  const replacement = known.get(value) ?? create(known.size)
  known.set(value, replacement)
  return replacement
}
