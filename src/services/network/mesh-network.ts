/**
 * The `Network` of a service behind a sidecar that terminates mutual TLS, such as Istio or Linkerd.
 *
 * Invariants:
 *   only-sidecar-requests-are-served: A request is served only if it comes from the sidecar's address with an identity
 *     of this system, or from the service itself.
 */
import { timingSafeEqual } from 'node:crypto'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { MeshConfig } from '../config/security-config.ts'
import { isInRanges, parseAddressRange } from '../../core/http/client-address.ts'
import { ServiceIdentities } from '../../calls/policy/service-identity.ts'
import { problemReply } from '../../core/http/problem-details.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import type { Network } from '../../core/base/world/world.ts'
import { nodeRandom } from '../../core/base/world/node.ts'
import { HttpClient } from '../../calls/http/client.ts'
import { listen } from '../../core/http/node/server.ts'
import { withHeaders } from '../../calls/http/with-headers.ts'
import { limitAlerts } from '../../calls/tls/alerts.ts'
import { parseForwardedClientId } from './forwarded-client-cert.ts'

/**
 * Carries a secret of this process. A service's requests to its own port, such as the events that
 * it subscribes to, do not pass through the sidecar.
 */
const SELF_HEADER = 'holdfast-self'

/** Creates the network of the service `name`. `onError` receives the rejected requests. */
export function meshNetwork(
  name: string,
  config: MeshConfig,
  onError: (error: unknown) => void,
): Network & { close(): Promise<void> } {
  const identities = new ServiceIdentities(config)
  const sidecar = config.sidecar.flatMap((range) => parseAddressRange(range) ?? [])
  const secret = nodeRandom.hex(32)
  const report = limitAlerts(onError)
  const identify = ({ headers, remoteAddress }: IncomingRequest): string | HoldfastError => {
    if (isSecret(headers[SELF_HEADER], secret)) return name
    if (!isInRanges(remoteAddress, sidecar))
      return unauthenticated(`the request came from ${remoteAddress}, which is not the sidecar`)
    const text = headers[config.header] ?? ''
    const id = config.header === 'l5d-client-id' ? text : parseForwardedClientId(text)
    return (
      identities.nameOf(id ?? '') ??
      unauthenticated(`the ${config.header} header has no identity of this system`)
    )
  }
  const client = new HttpClient()
  const ownOrigins = new Set<string>()
  const network: Network = {
    send: async (origin, request) => client.send(origin, request),
    prepare: async () => client.prepare(),
    async listen(address, handle) {
      const authenticate: typeof handle = async (request) => {
        const caller = identify(request)
        if (typeof caller === 'string') return handle(Object.assign(request, { caller }))
        report(caller)
        return problemReply(caller)
      }
      const listener = await listen(address, authenticate)
      ownOrigins.add(listener.origin)
      return listener
    },
  }
  const toSelf = withHeaders(network, () => ({ [SELF_HEADER]: secret }))
  return {
    ...network,
    send: async (origin, request) =>
      (request.callee === name && ownOrigins.has(origin) ? toSelf : network).send(origin, request),
    close: async () => client.close(),
  }
}

function isSecret(text: string | undefined, secret: string): boolean {
  if (text?.length !== secret.length) return false
  return timingSafeEqual(Buffer.from(text, 'latin1'), Buffer.from(secret, 'latin1'))
}

function unauthenticated(detail: string): HoldfastError {
  return new HoldfastError('HF_PEER_UNAUTHENTICATED', { detail })
}
