/**
 * Adds headers, such as the credentials of an external service, at the network layer below all
 * policies.
 *
 * They are not edge options, because edges are printed and drawn in diagrams and must not contain
 * secrets.
 */
import type { Network, OutgoingRequest } from '../../base/world/index.ts'

/**
 * Wraps a network so that each request includes the headers that `headersFor` returns for its
 * origin. Headers set by Holdfast take precedence, except for `User-Agent`.
 *
 * @example
 * const network = withHeaders(httpNetwork(), () => ({ authorization: 'Bearer token' }))
 */
export function withHeaders(
  network: Network,
  headersFor: (origin: string) => Readonly<Record<string, string>>,
): Network {
  return {
    listen: async (address, handler) => network.listen(address, handler),
    send: async (origin, request) =>
      network.send(origin, new RequestWithHeaders(request, lowercaseNames(headersFor(origin)))),
    prepare: async () => network.prepare?.(),
  }
}

function lowercaseNames(
  headers: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]),
  )
}

/** A request with additional headers. Its signal is created only if the network reads it. */
class RequestWithHeaders implements OutgoingRequest {
  readonly method: string
  readonly path: string
  readonly headers: OutgoingRequest['headers']
  readonly withheldHeaders: OutgoingRequest['withheldHeaders']
  readonly external: OutgoingRequest['external']
  readonly body: OutgoingRequest['body']
  readonly responseBytesMax: number
  readonly callee: OutgoingRequest['callee']
  readonly abort: OutgoingRequest['abort']
  readonly #request: OutgoingRequest

  constructor(request: OutgoingRequest, extra: OutgoingRequest['headers']) {
    this.method = request.method
    this.path = request.path
    const agent = extra['user-agent'] === undefined ? {} : { 'user-agent': extra['user-agent'] }
    this.headers = { ...extra, ...request.headers, ...agent }
    this.withheldHeaders = request.withheldHeaders
    this.external = request.external
    this.body = request.body
    this.responseBytesMax = request.responseBytesMax
    this.callee = request.callee
    this.abort = request.abort
    this.#request = request
  }

  get signal(): AbortSignal {
    return this.#request.signal
  }
}
