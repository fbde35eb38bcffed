/**
 * Adds headers at the network layer, below all policies.
 */
import type { Network } from '../../core/base/world/world.ts'
import type { OutgoingRequest } from '../../core/base/world/network.ts'

/**
 * Wraps a network so that each request includes the headers that `headersFor` returns for its
 * origin. Their names are in lowercase. Headers set by Holdfast take precedence.
 */
export function withHeaders(
  network: Network,
  headersFor: (origin: string) => Readonly<Record<string, string>>,
): Network {
  return {
    listen: async (address, handler) => network.listen(address, handler),
    send: async (origin, request) =>
      network.send(origin, new RequestWithHeaders(request, headersFor(origin))),
    prepare: async () => network.prepare?.(),
  }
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
    this.headers = { ...extra, ...request.headers }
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
