/**
 * Reads a request of Express, Fastify or Hono, and sends its response. NestJS passes on the objects of the first two.
 * The objects are recognized by their members, so no framework is imported.
 *
 * Invariant:
 *   bodies-are-complete-or-rejected: A body is returned in full or rejected. Otherwise two different requests would
 *     look the same.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { hasMethods, invoke, member } from '../db/sql-clients/members.ts'
import { isRepresentableAsJson } from '../model/serialization/json.ts'
import { stringifyBounded } from '../model/serialization/size.ts'
import { describeBody, digestOf } from './compared-body.ts'
import {
  type Restore,
  saveFastifyReply,
  saveHonoContext,
  saveNodeResponse,
  saveSession,
} from './saved-response.ts'

/** A response as it is stored and sent. Header names are in lowercase. */
export interface SerializedResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | readonly string[]>>
  readonly body: string
}

/** The limit of a response's body, and of a request's body that Holdfast reads itself. */
export const BODY_BYTES_MAX = 1_048_576

/** One request and its response. */
export interface Exchange {
  readonly method: string
  /** The path and the query, or a whole URL. */
  readonly url: string
  /** The route's pattern, such as `/accounts/:id`. Middleware has none. */
  readonly route: string | undefined
  /** The path on which an Express router is mounted. It has the values of its parameters, because Express keeps no pattern. */
  readonly mountPath?: string | undefined
  /** True if the handler can return a standard `Response`. */
  readonly acceptsResponse?: boolean
  header(name: string): string | undefined
  /** Waits for a body that is not compared, if the framework has not done that. */
  awaitBody?(): Promise<void>
  /** @throws HF_INPUT_INVALID (bodies-are-complete-or-rejected) */
  readBody(): Promise<unknown>
  /**
   * Writes JSON as the framework would, because the application may rely on that to leave fields out.
   *
   * @throws TooLargeError if it has stopped at `BODY_BYTES_MAX`. The caller checks the exact size.
   */
  serialize(body: unknown, status: number, contentType: string): string | Promise<string>
  isSent(): boolean
  /** Adds a cookie to this response only. It exists if the framework has no object on which to set one. */
  addCookie?(cookie: string): void
  /** Saves the status, the headers, the cookies and the session. Restore them in the order of the list. */
  save(): readonly Restore[]
  /** Resolves to what the framework expects its handler to return. */
  send(response: SerializedResponse): Promise<unknown>
}

/** @throws HF_CONFIG_INVALID (effect none) if the value belongs to no known framework. */
export function toExchange(target: unknown): Exchange {
  if (hasMethods(target, 'newResponse')) return fromHono(target)
  if (hasMethods(target, 'code', 'serialize')) return fromFastify(target)
  if (hasMethods(target, 'setHeader', 'json')) return fromExpress(target)
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'the first argument of `respondOnce` belongs to no known framework',
    fix: "Pass a standard `Request`, Express's `res`, Fastify's `reply`, Hono's `c`, or the `@Res()` of NestJS.",
  })
}

function fromExpress(response: unknown): Exchange {
  const request = member(response, 'req')
  const path = member(request, 'route', 'path')
  return {
    ...readNodeRequest(request, request),
    route: path === undefined ? undefined : String(Object(path)),
    mountPath: textOf(member(request, 'baseUrl')),
    serialize(body) {
      const replacer = member(response, 'app', 'settings', 'json replacer')
      if (Array.isArray(replacer)) return JSON.stringify(body, replacer)
      if (typeof replacer !== 'function') return stringifyBounded(body, BODY_BYTES_MAX)
      // Express passes the function to `JSON.stringify`.
      return stringifyBounded(body, BODY_BYTES_MAX, replacer as () => unknown)
    },
    isSent: () => member(response, 'headersSent') === true,
    save: () => [saveNodeResponse(response), saveSession(request)],
    async send({ status, headers, body }) {
      invoke(response, 'status', status)
      for (const [name, value] of Object.entries(headers))
        invoke(response, 'setHeader', name, value)
      invoke(response, 'end', body)
    },
  }
}

function fromFastify(reply: unknown): Exchange {
  const request = member(reply, 'request')
  const raw: { statusCode: number } = Object(member(reply, 'raw'))
  return {
    ...readNodeRequest(request, member(request, 'raw')),
    route: textOf(member(request, 'routeOptions', 'url')),
    async serialize(body, status, contentType) {
      // The status selects the response schema. It must not remain if the commit fails.
      const before = raw.statusCode
      raw.statusCode = status
      try {
        // Fastify runs these hooks neither for a string nor for the bytes that `send` passes.
        const payload = typeof body === 'string' ? body : await runPreSerialization(reply, body)
        return String(serializeReply(reply, payload, status, contentType))
      } finally {
        raw.statusCode = before
      }
    },
    isSent: () => member(reply, 'sent') === true,
    save: () => [
      saveNodeResponse(raw),
      saveFastifyReply(reply, () => readSymbol(reply, 'fastify.reply.setCookies')),
      saveSession(request),
    ],
    async send({ status, headers, body }) {
      invoke(reply, 'code', status)
      invoke(reply, 'headers', headers)
      // Fastify leaves bytes as they are. Awaiting the reply keeps it from responding again when the route returns.
      await invoke(reply, 'send', body === '' ? undefined : Buffer.from(body))
    },
  }
}

/** `reply.serialize` ignores the content type, and so fails if the response has a schema for each type. */
function serializeReply(
  reply: unknown,
  payload: unknown,
  status: number,
  contentType: string,
): unknown {
  const context = readSymbol(member(reply, 'request'), 'fastify.context')
  const custom =
    readSymbol(reply, 'fastify.reply.serializer') ??
    readSymbol(context, 'fastify.replySerializerDefault')
  const byType = [status, `${Math.floor(status / 100)}xx`, 'default']
    .map((each) => invoke(reply, 'getSerializationFunction', each))
    .find(Boolean)
  if (!custom && byType === undefined) return stringifyBounded(payload, BODY_BYTES_MAX)
  if (custom || typeof byType !== 'object') return invoke(reply, 'serialize', payload)
  const mediaType = contentType.replace(/;.*/, '').trim().toLowerCase()
  const match = [mediaType, '*/*'].find((each) => hasMethods(byType, each))
  return match === undefined
    ? stringifyBounded(payload, BODY_BYTES_MAX)
    : invoke(byType, match, payload)
}

function readSymbol(owner: unknown, name: string): unknown {
  const symbol = Object.getOwnPropertySymbols(Object(owner)).find(
    ({ description }) => description === name,
  )
  return symbol && Reflect.get(Object(owner), symbol)
}

/** Runs the route's `preSerialization` hooks, which may remove fields. Fastify has them only under a symbol. */
async function runPreSerialization(reply: unknown, body: unknown): Promise<unknown> {
  const request: object = Object(member(reply, 'request'))
  const hooks = member(readSymbol(request, 'fastify.context'), 'preSerialization')
  if (hooks === null) return body
  if (!Array.isArray(hooks))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`respondOnce` cannot find the `preSerialization` hooks of this version of Fastify',
      fix: 'Use Fastify 5, or return the body as a string with a `content-type` header.',
    })
  let payload = body
  for (const hook of hooks) {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const done = (error: unknown, value: unknown): void => (error ? reject(error) : resolve(value))
    const returned: unknown = hook(request, reply, payload, done)
    const next = await (hasMethods(returned, 'then') ? Promise.race([promise, returned]) : promise)
    if (next !== undefined) payload = next
  }
  return payload
}

function readNodeRequest(
  request: unknown,
  stream: unknown,
): Pick<Exchange, 'method' | 'url' | 'header' | 'readBody'> {
  const header = (name: string): string | undefined => textOf(member(request, 'headers', name))
  return {
    method: String(member(request, 'method')),
    url: String(member(request, 'originalUrl') ?? member(request, 'url')),
    header,
    async readBody() {
      const body = member(request, 'body')
      if (body instanceof Uint8Array) return digestOf(body)
      const hasBody =
        header('transfer-encoding') !== undefined || Number(header('content-length')) > 0
      // Express 4 sets an empty object if no parser has matched.
      const isPlaceholder =
        typeof body === 'object' &&
        Object.keys(body ?? {}).length === 0 &&
        member(stream, 'readableEnded') !== true
      // Multipart parsers keep the files somewhere else.
      const isPartial = /^multipart\//i.test(header('content-type') ?? '')
      const isMissing = hasBody && (body === undefined || isPlaceholder)
      if (isMissing || isPartial || !isRepresentableAsJson(body)) throw unparsedError()
      return isPlaceholder ? undefined : body
    },
  }
}

function fromHono(context: unknown): Exchange {
  const request = member(context, 'req')
  const header = (name: string): string | undefined => textOf(invoke(request, 'header', name))
  return {
    method: String(member(request, 'method')),
    url: String(member(request, 'url')),
    route: textOf(member(request, 'routePath')) ?? findHonoRoute(request),
    header,
    // Hono keeps what it has read, so the route can read the body before or after this.
    readBody: () => describeBody(Object(request), header('content-type') ?? ''),
    serialize: (body) => stringifyBounded(body, BODY_BYTES_MAX),
    // Hono sends only what the route returns.
    isSent: () => false,
    save: () => [saveHonoContext(context), saveNodeResponse(member(context, 'env', 'outgoing'))],
    send: async ({ status, headers, body }) =>
      invoke(context, 'newResponse', body === '' ? null : body, status, headers),
  }
}

/** Hono 5 has the matched routes only under a symbol, which its `routePath` helper reads in the same way. */
function findHonoRoute(request: unknown): string | undefined {
  const index = String(member(request, 'routeIndex'))
  return Object.getOwnPropertySymbols(Object.getPrototypeOf(request))
    .map((symbol) => member(Reflect.get(Object(request), symbol), '0', index, '0', '1', 'path'))
    .find((path) => typeof path === 'string')
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined
}

function unparsedError(): HoldfastError {
  return new HoldfastError('HF_INPUT_INVALID', {
    detail:
      'the route has not parsed the whole body, so it cannot be compared with that of a retry',
    fix: 'Send a Content-Type that the route accepts. On the server, run a body parser first, or pass `respondOnce` the `body` to compare.',
  })
}
