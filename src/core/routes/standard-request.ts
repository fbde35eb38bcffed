/**
 * The exchange for a standard `Request`, as in Next.js, Remix and SvelteKit. Its result is a `Response`.
 *
 * Invariants:
 *   body-arrives-before-the-transaction: An unread body is received before the transaction begins, so a slow client
 *     holds no connection, and the handler does not run for a client that has disconnected halfway.
 *   handlers-can-reread-the-body: After that, `json` and the other readers of the request can be called repeatedly,
 *     because the handler runs again after a conflict.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { hasMethods } from '../db/sql-clients/members.ts'
import { fetchBody } from '../http/request-body.ts'
import { stringifyBounded } from '../model/serialization/size.ts'
import { describeBody } from './compared-body.ts'
import { BODY_BYTES_MAX, type Exchange } from './exchange.ts'

const READERS = ['arrayBuffer', 'blob', 'bytes', 'formData', 'json', 'text'] as const

/** Recognizes a `Request` by its members, because frameworks wrap it or replace its class. */
export function isStandardRequest(value: object): value is Request {
  return hasMethods(value, 'clone', 'arrayBuffer') && 'method' in value
}

/** Creates the exchange. It has no route, because a `Request` does not say which pattern it has matched. */
export function fromStandardRequest(request: Request): Exchange {
  let cookies: string[] = []
  return {
    method: request.method,
    url: request.url,
    route: undefined,
    acceptsResponse: true,
    header: (name) => request.headers.get(name) ?? undefined,
    async awaitBody() {
      if (!isConsumed(request)) await receiveBody(request)
    },
    async readBody() {
      if (isConsumed(request)) throw consumedError()
      await receiveBody(request)
      return describeBody(request, request.headers.get('content-type') ?? '')
    },
    serialize: (body) => stringifyBounded(body, BODY_BYTES_MAX),
    isSent: () => false,
    addCookie: (cookie) => void cookies.push(cookie),
    save: () => [() => void (cookies = [])],
    async send({ status, headers: given, body }) {
      const headers = new Headers()
      for (const [name, values] of Object.entries({ ...given, 'set-cookie': cookies }))
        for (const value of [values].flat()) headers.append(name, value)
      return new Response(body === '' ? null : body, { status, headers })
    },
  }
}

function isConsumed({ bodyUsed, body }: Request): boolean {
  return bodyUsed || body?.locked === true
}

/** It reads a clone, so that the request keeps its own `body`. @throws HF_BODY_TOO_LARGE, HF_REQUEST_MALFORMED */
async function receiveBody(request: Request): Promise<void> {
  const bytes = await fetchBody(request.clone(), BODY_BYTES_MAX, request.signal)
  const headers = { 'content-type': request.headers.get('content-type') ?? '' }
  for (const name of READERS)
    Object.assign(request, { [name]: () => new Response(bytes, { headers })[name]() })
}

function consumedError(): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      "the route has read the request's body, so `respondOnce` cannot compare it with that of a retry",
    fix: 'Pass what you have read as the option `body`, or read it inside the handler.',
  })
}
