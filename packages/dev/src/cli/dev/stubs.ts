/**
 * Serves the stubs that replace external services during `holdfast dev`.
 *
 * Each stub listens on a port after those of the services. Its state is saved next to the embedded
 * databases, because their rows refer to it: a payment that was authorized before a restart must
 * still be known after it.
 */
import { join } from 'node:path'
import {
  type Config,
  httpNetwork,
  isForeign,
  type Listener,
  type Network,
  openServiceNetworks,
  type System,
  type TelemetryListener,
  toEnvName,
} from 'holdfast/internal'
import { loadStub, serveStub, serviceOf, type Stub } from '../../stubs/index.ts'
import { openStubFile } from './stub-file.ts'
import { refuseStubbedHosts } from './stubbed-hosts.ts'

/** The running stubs. */
export interface RunningStubs {
  /** The `HOLDFAST_URL_<NAME>` variable for each stub. */
  readonly variables: Readonly<Record<string, string>>
  stop(): Promise<void>
}

/**
 * Starts the stub of each external service that has one and has no configured URL. If it throws, no
 * stub is left running.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE
 */
export async function startStubs(
  system: System,
  config: Config,
  onTelemetry: TelemetryListener,
): Promise<RunningStubs> {
  const variables: Record<string, string> = {}
  const listeners: Listener[] = []
  const stubbed: string[] = []
  const networks = new AsyncDisposableStack()
  const stop = async (): Promise<void> => {
    await Promise.allSettled(listeners.map(async (each) => each.close()))
    await networks.disposeAsync()
  }
  try {
    for (const [index, external] of system.external.entries()) {
      const stub = config.endpoints.has(external.name) ? undefined : await loadStub(external)
      if (stub === undefined) continue
      const port = config.port === 0 ? 0 : config.port + system.services.length + 1 + index
      // Callers verify the identity of a foreign service, so its stub needs that certificate.
      const isExternal = !isForeign(external)
      const services = isExternal ? [] : [external.name]
      const plain = httpNetwork()
      const own = { ...config, services, opensInternalPorts: true }
      const secured = await openServiceNetworks(own, plain, networks, onTelemetry)
      const network = secured.get(external.name) ?? plain
      const listener = await listen(stub, { network, port, isExternal }, config, onTelemetry)
      listeners.push(listener)
      if (isExternal) stubbed.push(external.name)
      variables[`HOLDFAST_URL_${toEnvName(external.name)}`] = listener.origin
    }
  } catch (error) {
    await stop()
    throw error
  }
  networks.defer(refuseStubbedHosts(stubbed))
  return { variables, stop }
}

async function listen(
  stub: Stub,
  { network, port, isExternal }: { network: Network; port: number; isExternal: boolean },
  { internalHost: host, directory }: Config,
  onTelemetry: TelemetryListener,
): Promise<Listener> {
  const service = serviceOf(stub)
  const report = (detail: string): void =>
    onTelemetry({ type: 'lifecycle', service, phase: 'starting', detail })
  const onError = (error: unknown): void =>
    onTelemetry({
      type: 'error',
      service,
      operation: 'stub',
      code: undefined,
      error,
      traceId: undefined,
    })
  const { memory, save } = openStubFile(stub, join(directory, 'stubs', service), report)
  const handler = serveStub(stub, { memory, isExternal, onError, onHandled: save })
  const listener = await network.listen({ host, port, isPublic: isExternal }, handler)
  report(`stub at ${listener.origin}`)
  return listener
}
