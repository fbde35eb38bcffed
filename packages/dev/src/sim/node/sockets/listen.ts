/**
 * Patches `server.listen` so that a real Node.js server listens on the simulated network.
 *
 * The server gets a stand-in for its operating-system handle, on which Node's own `address`,
 * `listening`, `close`, `ref` and `unref` work.
 */
import { Server as HttpServer, ServerResponse } from 'node:http'
import { type AddressInfo, isIP, Server, type Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import { isHoldfastError, type Listener } from 'holdfast/internal'
import { HTTP_PORT } from '../../network/hosts.ts'
import type { Patch } from '../patch/patch.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { currentEnvironment } from '../process-environment.ts'
import { createServerHandler } from './http-server.ts'
import { createSystemError, LOOPBACK } from './memory-socket.ts'
import { type AddressOptions, asFunction, parseArguments, patchInProcess } from './node-api.ts'

/** Node's listener that starts a real interval to find slow requests. Simulated ones arrive whole. */
const TRACKING_LISTENER = 'setupConnectionsTracking'

/** Returns the patches for servers. */
export function listenPatches(): readonly Patch[] {
  return [
    patchInProcess(Server.prototype, 'listen', (owner, server, args) => {
      const { options, callback } = parseArguments(args)
      if (server.listening)
        throw Object.assign(new Error('Listen method has been called more than once.'), {
          code: 'ERR_SERVER_ALREADY_LISTEN',
        })
      assertValidPort(options.port ?? 0)
      if (callback !== undefined) server.once('listening', callback)
      listen(owner, server, options)
      return server
    }),
    // Node.js takes the `Date` header from the real clock, and caches it with a real timer.
    patchInProcess(ServerResponse.prototype, '_storeHeader', (_, response, args, real) => {
      response.sendDate = false
      return Reflect.apply(real, response, args)
    }),
  ]
}

/** Throws the error of Node.js. The usual cause is `Number(process.env.PORT)` without that variable. */
function assertValidPort(given: string | number): void {
  const port = Number(given)
  if (Number.isInteger(port) && port >= 0 && port < 65_536) return
  const message =
    `The server listens on the port ${given}, which is not a number from 0 to 65535. ` +
    "If the port comes from a variable such as PORT, set that in the program's `env`."
  throw Object.assign(new RangeError(message), { code: 'ERR_SOCKET_BAD_PORT' })
}

function listen(owner: Incarnation, server: Server, options: AddressOptions): void {
  for (const listener of server.listeners('listening').map(asFunction))
    if (listener?.name === TRACKING_LISTENER) server.off('listening', listener)
  const isHttp = server instanceof HttpServer || server instanceof TlsServer
  let port = Number(options.port ?? 0)
  const opening = owner.world.network.listen(
    { host: owner.process.name, port, isPublic: isHttp },
    async (request) => createServerHandler({ server, owner, port })(request),
  )
  const onOpen = (listener: Listener): void => {
    port = Number(new URL(listener.origin).port || HTTP_PORT)
    const handle = createHandle(listener, options.path ? undefined : toAddress(options.host, port))
    Object.assign(server, { _handle: handle, _pipeName: options.path })
    trackConnections(server)
    options.signal?.addEventListener('abort', () => server.close(), { once: true })
    if (isHttp) currentEnvironment()?.onListen()
    process.nextTick(() => server.listening && !owner.isDead && server.emit('listening'))
  }
  opening.then(onOpen, (error: unknown) => {
    const isInUse = isHoldfastError(error) && error.code === 'HF_PORT_IN_USE'
    const inUse = Object.assign(createSystemError('listen', 'EADDRINUSE', `:::${port}`), { port })
    process.nextTick(() => server.emit('error', isInUse ? inUse : error))
  })
}

function toAddress(host: string | null | undefined, port: number): AddressInfo {
  const address = host || '::'
  const version = isIP(address)
  return version === 0 ? { ...LOOPBACK, port } : { address, family: `IPv${version}`, port }
}

function createHandle(listener: Listener, address: AddressInfo | undefined): object {
  const getsockname = (result: object): number => {
    Object.assign(result, address)
    return 0
  }
  return {
    close: () => void listener.close(),
    ref: () => {},
    unref: () => {},
    ...(address && { getsockname }),
  }
}

const trackedServers = new WeakSet<Server>()

/** Counts connections as Node.js does, so that `close` waits for the requests in progress. */
function trackConnections(server: Server): void {
  if (trackedServers.has(server)) return
  trackedServers.add(server)
  const sockets = new Set<Socket>()
  const update = (): boolean => Reflect.set(server, '_connections', sockets.size)
  server.prependListener(
    server instanceof TlsServer ? 'secureConnection' : 'connection',
    (socket: Socket) => {
      sockets.add(socket)
      update()
      socket.once('close', () => {
        sockets.delete(socket)
        update()
        if (sockets.size === 0 && !server.listening) server.emit('close')
      })
    },
  )
  if ('closeAllConnections' in server)
    server.closeAllConnections = (): void => sockets.forEach((socket) => socket.destroy())
}
