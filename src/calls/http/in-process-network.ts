/**
 * The network of services that only call each other. It has no ports, so nothing outside the process can reach them.
 *
 * Invariant: as over a socket, a callee inherits no async context from its caller, and shares no bytes with it.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Network } from '../../core/base/world/world.ts'
import type { OutgoingRequest, WireHandler, WireResponse } from '../../core/base/world/network.ts'
import { tooLargeError } from '../../core/http/request-body.ts'

const PREFIX = 'http://in-process:'

/** Returns a network whose listeners are in memory. It sends to any other origin through `outer`. */
export function inProcessNetwork(outer: Network): Network {
  const handlers = new Map<string, WireHandler>()
  let count = 0
  return {
    prepare: async () => outer.prepare?.(),
    async listen(_address, handler) {
      const origin = PREFIX + (count += 1)
      handlers.set(origin, AsyncLocalStorage.bind(handler))
      return { origin, close: async () => void handlers.delete(origin) }
    },
    send: (origin, request) =>
      origin.startsWith(PREFIX)
        ? exchange(handlers.get(origin), request)
        : outer.send(origin, request),
  }
}

async function exchange(
  handler: WireHandler | undefined,
  request: OutgoingRequest,
): Promise<WireResponse> {
  const { method, path, headers, body = [], responseBytesMax, abort = request.signal } = request
  if (handler === undefined || abort.aborted) {
    const detail = handler ? 'the call was canceled before it was sent' : 'the service has stopped'
    throw new HoldfastError('HF_CALL_NOT_SENT', { detail, cause: abort.reason })
  }
  const bytes = Buffer.from(body)
  const { promise: lost, reject } = Promise.withResolvers<never>()
  // The callee's signal must not abort once it has responded.
  const disconnected = new AbortController()
  const listener = {
    handleEvent(): void {
      reject(lostError('the call was canceled', abort.reason))
      disconnected.abort(new Error('the client closed the connection'))
    },
  }
  abort.addEventListener('abort', listener, { once: true })
  const response = await Promise.race([
    lost,
    handler({
      method,
      path,
      headers: { ...headers },
      signal: disconnected.signal,
      readBody: (bytesMax) =>
        bytes.length <= bytesMax
          ? bytes
          : Promise.reject(tooLargeError(`received ${bytes.length} bytes`, bytesMax)),
    }),
  ]).finally(() => abort.removeEventListener('abort', listener))
  if (response.body.length > responseBytesMax)
    throw lostError(`the response exceeds the limit of ${responseBytesMax} bytes`)
  return { ...response, body: Buffer.from(response.body) }
}

function lostError(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_CONNECTION_LOST', { detail, cause })
}
