/**
 * Opens the admin port of a process, with TLS if it is configured.
 */
import { readFile } from 'node:fs/promises'
import type { Server, ServerOptions } from 'node:https'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { AdminApi, type AdminApiOptions } from './admin-api.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { AdminConfig } from './admin-config.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../base/world/node.ts'
import { listen } from '../../http/node/server.ts'

const RELOAD_MS = 10_000

/** Creates the admin API of this process. */
export function createAdminApi(
  { release, tokens }: AdminConfig,
  options: Omit<AdminApiOptions, 'world' | 'release' | 'tokens'>,
): AdminApi {
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  return new AdminApi({ ...options, world, release, tokens })
}

/**
 * Opens the port, adds it to `resources`, and returns its origin.
 *
 * @throws HF_PORT_IN_USE, HF_CERTIFICATE_INVALID (effect none)
 */
export async function openAdminPort(
  api: AdminApi,
  { host, port, tls }: AdminConfig,
  resources: AsyncDisposableStack,
): Promise<string> {
  const options = tls === undefined ? {} : { createTlsServer: await prepareTls(tls) }
  const listener = await listen({ host, port, isPublic: true }, api.handle, options)
  resources.defer(async () => {
    await api.stop()
    await listener.close()
  })
  return listener.origin
}

type TlsFiles = NonNullable<AdminConfig['tls']>

/** The server reads the files again when clients connect, so that a renewal needs no restart. */
async function prepareTls(files: TlsFiles): Promise<(options: ServerOptions) => Server> {
  const initial = await readKeyPair(files)
  let readMs = nodeClock.monotonicMs()
  return (options) => {
    const https = process.getBuiltinModule('node:https')
    const server = https.createServer({ ...options, ...initial, handshakeTimeout: 5_000 })
    return server.on('connection', () => {
      if (nodeClock.monotonicMs() - readMs < RELOAD_MS) return
      readMs = nodeClock.monotonicMs()
      // Files that are being replaced can be invalid. The previous pair then stays in use.
      readKeyPair(files)
        .then((pair) => server.setSecureContext(pair))
        .catch(() => undefined)
    })
  }
}

async function readKeyPair({ certFile, keyFile }: TlsFiles): Promise<SecureContextOptions> {
  try {
    const [cert, key] = await Promise.all([readFile(certFile), readFile(keyFile)])
    const pair = { cert, key, minVersion: 'TLSv1.3' } as const
    createSecureContext(pair)
    return pair
  } catch {
    // The cause is left out, because it would quote a key that was given instead of a path.
    throw new HoldfastError('HF_CERTIFICATE_INVALID', {
      detail:
        'HOLDFAST_ADMIN_TLS_CERT and HOLDFAST_ADMIN_TLS_KEY must be the paths of a readable PEM certificate and its key',
    })
  }
}
