/**
 * Gives each service of a process a network with its own identity, as the configuration specifies.
 */
import type { Config } from '../config/config.ts'
import { expandServiceName } from '../../calls/policy/service-identity.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { Network } from '../../core/base/world/world.ts'
import { inProcessNetwork } from '../../calls/http/in-process-network.ts'
import { meshNetwork } from './mesh-network.ts'
import { mutualTlsNetwork } from '../../calls/tls/tls-network.ts'

/**
 * Returns the networks by service name, and adds them to `resources`. With ports in plain text, the
 * map is empty and the services share `shared`, the process's network.
 *
 * @throws HF_CERTIFICATE_INVALID (effect none)
 */
export async function openServiceNetworks(
  { security, services, opensInternalPorts }: Config,
  shared: Network,
  resources: AsyncDisposableStack,
  onTelemetry: TelemetryListener,
  wrap: (network: Network) => Network = (network) => network,
): Promise<ReadonlyMap<string, Network>> {
  if (!opensInternalPorts) {
    const network = wrap(inProcessNetwork(shared))
    return new Map(services.map((name) => [name, network]))
  }
  const networks = new Map<string, Network>()
  if (security.kind === 'plaintext') return networks
  for (const name of services) {
    const onError = (error: unknown): void =>
      reportError({ work: { name }, onTelemetry }, security.kind, error)
    const network =
      security.kind === 'mesh'
        ? meshNetwork(name, security, onError)
        : await mutualTlsNetwork({
            name,
            identity: security.identity,
            identities: security.identities,
            certFile: expandServiceName(security.certFile, name),
            keyFile: expandServiceName(security.keyFile, name),
            caFile: expandServiceName(security.caFile, name),
            onError,
          })
    resources.defer(async () => network.close())
    networks.set(name, wrap(network))
  }
  return networks
}
