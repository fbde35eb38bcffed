/**
 * Serves a console on this machine, for `holdfast console` and `holdfast dev`.
 *
 * Invariants:
 *   host-must-be-loopback: A request whose `Host` is not a loopback name is rejected, which defeats DNS rebinding.
 *   local-routes-need-the-token: Every route needs the token. It is not a cookie, because a browser would send a cookie
 *     to every port of this machine.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { isHoldfastError } from '../core/base/errors/error.ts'
import type { Network } from '../core/base/world/world.ts'
import type { WireHandler } from '../core/base/world/network.ts'
import type { ConsoleUser } from './context.ts'
import { type ConsoleBackend, handleRequest, json } from './handler.ts'

/** Options for `serveLocalConsole`. */
export interface LocalOptions {
  readonly network: Network
  /** The token that the pages must send. */
  readonly token: string
  /** The ports to try, in order. With 0, the operating system chooses. */
  readonly ports: readonly number[]
  /** Returns the user that the token stands for. */
  readonly user: () => ConsoleUser
}

/** A console that listens on a port. */
export interface RunningConsole {
  /** The URL for a browser, with the token. */
  readonly url: string
  close(): Promise<void>
}

/** Any port is accepted, because an SSH tunnel can change it. */
const LOOPBACK_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i

/** Listens on the loopback interface. @throws HF_PORT_IN_USE (effect none) */
export async function serveLocalConsole<Context>(
  backend: ConsoleBackend<Context>,
  options: LocalOptions,
): Promise<RunningConsole> {
  const { network, token, user } = options
  const [port = 0, ...ports] = options.ports
  const handler: WireHandler = async (request) => {
    const { host = '', authorization = '' } = request.headers
    if (!LOOPBACK_HOST.test(host))
      return json(403, { error: 'The console accepts only the hosts 127.0.0.1 and localhost.' })
    if (!/^\/(?:\?|$)/.test(request.path)) return json(404, { error: 'No such file.' })
    const hasToken = timingSafeEqual(hash(authorization), hash(`Bearer ${token}`))
    return handleRequest(backend, request, { user: hasToken ? user() : undefined, signIn: 'token' })
  }
  try {
    const listener = await network.listen({ host: '127.0.0.1', port, isPublic: true }, handler)
    return { url: `${listener.origin}/#token=${token}`, close: () => listener.close() }
  } catch (error) {
    if (ports.length === 0 || !isHoldfastError(error, 'HF_PORT_IN_USE')) throw error
    return serveLocalConsole(backend, { ...options, ports })
  }
}

function hash(text: string): Uint8Array {
  return createHash('sha256').update(text).digest()
}
