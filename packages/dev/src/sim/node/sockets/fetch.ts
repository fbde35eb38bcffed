/**
 * Gives the real `fetch` a dispatcher that sends requests over the simulated network.
 *
 * Redirects, decompression, aborts and errors are those of Node.js. Its own dispatcher is not used,
 * because it keeps its connections and its timers in variables that all processes would share.
 */
import { STATUS_CODES } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { withDeadline, type WireResponse } from 'holdfast/internal'
import { never } from '../../kernel/current-process.ts'
import { readOwnGlobal } from '../loader/global-object.ts'
import { HTTP_PORT, HTTPS_PORT } from '../../network/hosts.ts'
import { lowercaseHeaders } from '../../network/incoming-request.ts'
import type { Patch } from '../patch/patch.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { reportNetworkAccess } from './network-access.ts'
import { withEncodedForm } from './form-data.ts'
import { findHostProblem, listHeaders, toSystemError } from './http-client.ts'
import { endToEndHeaders, hasResponseBody, MESSAGE_BYTES_MAX } from './http-message.ts'
import { patchInProcess } from './node-api.ts'

/** How long `fetch` in Node.js waits for the response headers, in ms. */
const HEADERS_TIMEOUT_MS = 300_000

/** Node.js starts a real timer when it holds more timing entries than this. The default is 250. */
const TIMING_ENTRIES_MAX = 1_000_000

/** Where `setGlobalDispatcher` of the `undici` package stores the dispatcher for this `fetch`. */
const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.2')

/** What `fetch` passes to a dispatcher. */
interface DispatchOptions {
  readonly origin: string
  readonly path: string
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: AsyncIterable<Uint8Array> | null
}

/** What receives the response from a dispatcher. */
interface DispatchHandler {
  onRequestStart(controller: object, context: object): void
  onResponseStart(controller: object, status: number, headers: object, statusText: string): void
  onResponseData(controller: object, chunk: Buffer): void
  onResponseEnd(controller: object, trailers: object): void
  onResponseError(controller: object, error: Error): void
}

/** Returns the patch for the global `fetch`. */
export function fetchPatches(): readonly Patch[] {
  const { performance } = globalThis
  return [
    patchInProcess(globalThis, 'fetch', (owner, _, [input, init], real) => {
      if (owner.isDead) return never()
      const url = URL.parse(input instanceof Request ? input.url : String(input))
      if (url?.host) reportNetworkAccess(owner, url.href, url.pathname + url.search)
      performance.setResourceTimingBufferSize(TIMING_ENTRIES_MAX)
      performance.clearResourceTimings()
      const dispatcher =
        Reflect.get(Object(init), 'dispatcher') ??
        readOwnGlobal(owner, GLOBAL_DISPATCHER) ??
        createDispatcher(owner)
      // The options may be inherited or be getters, as when `init` is a `Request`.
      const options = new Proxy(Object(withEncodedForm(init) ?? {}), {
        get: (target, key): unknown =>
          key === 'dispatcher' ? dispatcher : Reflect.get(target, key),
      })
      return real(input, options)
    }),
  ]
}

/** Creates the dispatcher for one call of `fetch`. */
function createDispatcher(owner: Incarnation): object {
  const callSite = new Error('fetch')
  const dispatch = (options: DispatchOptions, handler: DispatchHandler): boolean => {
    const { hostname: host, port, protocol } = new URL(options.origin)
    const isSecure = protocol === 'https:'
    const destination = {
      host,
      port: Number(port || (isSecure ? HTTPS_PORT : HTTP_PORT)),
      isSecure,
    }
    const problem = findHostProblem(owner, destination)
    if (problem !== undefined) owner.onUnsimulatedIo(problem, callSite.stack)
    const aborter = new AbortController()
    const controller = {
      abort: (reason: Error) => aborter.abort(reason),
      pause: () => {},
      resume: () => {},
    }
    handler.onRequestStart(controller, {})
    send(owner, options, aborter.signal).then(
      (response) => deliver(handler, controller, options.method, response),
      (error: Error) => handler.onResponseError(controller, error),
    )
    return true
  }
  return { dispatch }
}

async function send(
  { world }: Incarnation,
  { origin, path, method, headers, body }: DispatchOptions,
  signal: AbortSignal,
): Promise<WireResponse> {
  const bytes = body === null ? undefined : await buffer(body)
  const deadline = withDeadline(world.timers, HEADERS_TIMEOUT_MS, createTimeoutError, signal)
  try {
    return await world.network.send(origin, {
      method,
      path,
      headers: { ...endToEndHeaders(lowercaseHeaders(headers)), host: new URL(origin).host },
      body: bytes,
      signal: deadline.signal,
      responseBytesMax: MESSAGE_BYTES_MAX,
    })
  } catch (error) {
    throw deadline.signal.aborted ? deadline.signal.reason : toSystemError(error)
  } finally {
    deadline.release()
  }
}

function createTimeoutError(): Error {
  return Object.assign(new Error('Headers Timeout Error'), { code: 'UND_ERR_HEADERS_TIMEOUT' })
}

function deliver(
  handler: DispatchHandler,
  controller: object,
  method: string,
  response: WireResponse,
): void {
  const { status, body } = response
  const headers = listHeaders(method, response).flat()
  // `fetch` reads the headers from the controller.
  Object.assign(controller, { rawHeaders: headers.map((text) => Buffer.from(text, 'latin1')) })
  handler.onResponseStart(controller, status, {}, STATUS_CODES[status] ?? '')
  if (hasResponseBody(method, status) && body.length > 0)
    handler.onResponseData(controller, Buffer.from(body))
  handler.onResponseEnd(controller, {})
}
