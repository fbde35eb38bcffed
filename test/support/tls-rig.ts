/**
 * Services at the network level with mutual TLS. Each one responds with the name of its caller.
 */
import { once } from 'node:events'
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { type MutualTlsNetwork, mutualTlsNetwork } from 'holdfast/services'
import type { Network } from '../../src/core/base/world/world.ts'
import type { OutgoingRequest } from '../../src/core/base/world/network.ts'
import { IDENTITY, type IssuedCertificate, SecretVolumes, type TlsFiles } from './test-pki.ts'

/** One service of a rig. */
export interface TlsService {
  readonly network: MutualTlsNetwork
  readonly origin: string
  readonly files: TlsFiles
  /** The messages of the errors that it reported. */
  readonly alerts: readonly string[]
  /** The caller of each request that reached its handler. */
  readonly callers: readonly (string | undefined)[]
}

/** Starts services and stops them when it is disposed. */
export class TlsRig implements AsyncDisposable {
  readonly resources = new AsyncDisposableStack()
  readonly volumes = this.resources.use(new SecretVolumes())
  /** Requests to `/slow` wait for this. */
  readonly slow = Promise.withResolvers<void>()

  async start(
    name: string,
    pair: IssuedCertificate,
    cas: readonly IssuedCertificate[],
  ): Promise<TlsService> {
    const files = this.volumes.write(name, pair, cas)
    const alerts: string[] = []
    const callers: (string | undefined)[] = []
    const onError = (error: unknown): void => void alerts.push(String(error))
    const network = await mutualTlsNetwork({ name, identity: IDENTITY, ...files, onError })
    const listener = await network.listen({ host: '127.0.0.1', port: 0 }, async (request) => {
      callers.push(request.caller)
      if (request.path === '/slow') await this.slow.promise
      return { status: 200, headers: {}, body: Buffer.from(request.caller ?? '') }
    })
    this.resources.defer(async () => {
      await Promise.all([network.close(), listener.close()])
    })
    return { network, origin: listener.origin, files, alerts, callers }
  }

  /** Opens a TLS connection that accepts any server, as a client that is not Holdfast. */
  async connect(origin: string, options: ConnectionOptions): Promise<TLSSocket> {
    const port = Number(new URL(origin).port)
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...options })
    this.resources.defer(() => void socket.destroy())
    await once(socket, 'secureConnect')
    return socket.on('error', () => {})
  }

  /** Returns true if the service presents this certificate. */
  async presents({ origin }: TlsService, { cert }: IssuedCertificate, client: IssuedCertificate) {
    const socket = await this.connect(origin, client)
    const presented = socket.getPeerX509Certificate()?.toString()
    socket.destroy()
    return presented === cert
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.slow.resolve()
    await this.resources.disposeAsync()
  }
}

/** Sends a request without retries, and returns the body of the response. */
export async function ask(
  network: Network,
  origin: string,
  request: Partial<OutgoingRequest>,
): Promise<string> {
  const { body } = await network.send(origin, {
    method: 'POST',
    path: '/',
    headers: {},
    body: undefined,
    signal: AbortSignal.timeout(60_000),
    responseBytesMax: 10_000,
    ...request,
  })
  return Buffer.from(body).toString()
}

/** Sends a request on an open socket. Returns the start of the response, or '' if it closes. */
export async function askOn(socket: TLSSocket): Promise<string> {
  if (socket.destroyed) return ''
  socket.write('GET / HTTP/1.1\r\nhost: test\r\n\r\n')
  return new Promise((resolve) => {
    socket.once('data', (chunk) => resolve(String(chunk))).once('close', () => resolve(''))
  })
}
