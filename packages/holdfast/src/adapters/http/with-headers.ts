/**
 * Headers that the network adds below all policies: the credentials of a foreign service.
 *
 * They are not part of an edge, which is a value that is printed and drawn, and must hold no secret.
 */
import type { Network, OutgoingRequest } from '../../world/index.ts'

/**
 * The same network, which adds to each request what `headersFor` gives for its origin. What Holdfast sets
 * itself is not replaced, except for `User-Agent`.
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
      network.send(origin, new Dressed(request, lowered(headersFor(origin)))),
    prepare: async () => network.prepare?.(),
  }
}

function lowered(headers: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]),
  )
}

/** A request with more headers. Its signal is made only if the network asks for it. */
class Dressed implements OutgoingRequest {
  readonly method: string
  readonly path: string
  readonly headers: OutgoingRequest['headers']
  readonly withheldHeaders: OutgoingRequest['withheldHeaders']
  readonly body: OutgoingRequest['body']
  readonly answerBytesMax: number
  readonly transport: OutgoingRequest['transport']
  readonly abort: OutgoingRequest['abort']
  readonly #request: OutgoingRequest

  constructor(request: OutgoingRequest, more: OutgoingRequest['headers']) {
    this.method = request.method
    this.path = request.path
    const agent = more['user-agent'] === undefined ? {} : { 'user-agent': more['user-agent'] }
    this.headers = { ...more, ...request.headers, ...agent }
    this.withheldHeaders = request.withheldHeaders
    this.body = request.body
    this.answerBytesMax = request.answerBytesMax
    this.transport = request.transport
    this.abort = request.abort
    this.#request = request
  }

  get signal(): AbortSignal {
    return this.#request.signal
  }
}
