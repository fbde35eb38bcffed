/**
 * Creates a service host for an application's own server.
 *
 * `serve` checks at startup that its internal ports are protected. A host cannot see where it is
 * mounted, so it applies the same rule to each request whose caller the transport has not verified.
 */
import { assertRunsOnNode } from './runtime-check.ts'
import { assertTopicsHaveKafka } from '../events/index.ts'
import { HoldfastError } from '../base/errors/index.ts'
import { allowsPlaintext, type HostOptions, type ServiceHost } from '../host/index.ts'
import { problemReply } from '../rpc/index.ts'
import type { WireHandler } from '../base/world/index.ts'
import { reportError } from '../telemetry/index.ts'
import { withoutActiveSpan } from './telemetry/application-sdk.ts'
import { type InstrumentListeners, Instruments } from './telemetry/instruments.ts'
import { loadHost } from './load-host.ts'

const REPORT_INTERVAL_MS = 60_000

const UNVERIFIED = {
  detail: 'the connection does not prove who is calling',
  fix: 'Serve `handle` with mutual TLS, as docs/operate/mutual-tls.md describes, or mount `handlePublic`. To accept the risk, set HOLDFAST_ALLOW_PLAINTEXT=true.',
}

/**
 * Loads the features that a service uses, and creates its host. The host does nothing until `start` is called.
 *
 * `handle` responds with HF_PEER_UNAUTHENTICATED (effect none) to a caller that the transport has
 * not verified, unless `HOLDFAST_ALLOW_PLAINTEXT` is `true`, `NODE_ENV` is `development` or `test`,
 * or the caller is on loopback and `NODE_ENV` is not `production`. Both variables are read from
 * `environment`, and otherwise from `process.env`. Health checks are always served.
 *
 * The host traces and logs as `serve` does (docs/operate/observability.md).
 *
 * @throws HF_CONFIG_INVALID (effect none) if an `OTEL_*` or `HOLDFAST_LOG_*` variable is invalid.
 */
export async function createServiceHost(
  options: Omit<HostOptions, 'tracer' | 'logs'> & InstrumentListeners,
): Promise<ServiceHost> {
  assertRunsOnNode('`createServiceHost`')
  const { service, system, world, environment } = options
  const instruments = new Instruments({
    ...options,
    environment: { ...process.env, ...environment },
    system: system.name,
    services: [service.name],
  })
  const { onTelemetry, logs } = instruments
  const tracer = instruments.tracerFor(service.name)
  const read = (name: string): string | undefined => environment?.[name] ?? process.env[name]
  const nodeEnv = read('NODE_ENV')
  assertTopicsHaveKafka(service, options.broker, nodeEnv)
  const inner = await loadHost({ nodeEnv, ...options, onTelemetry, logs, tracer })
  const host: ServiceHost = {
    ...inner,
    async start() {
      await instruments.open()
      await withoutActiveSpan(async () => inner.start())
    },
    async drain() {
      try {
        await inner.drain()
      } finally {
        await instruments.close()
      }
    },
  }
  if (read('HOLDFAST_ALLOW_PLAINTEXT') === 'true') return host
  let nextReportMs = -Infinity
  const handle: WireHandler = async (request) => {
    if (request.caller !== undefined || allowsPlaintext(request.remoteAddress ?? '', nodeEnv))
      return host.handle(request)
    const health = await host.health.handle(request)
    if (health !== undefined) return health
    const error = new HoldfastError('HF_PEER_UNAUTHENTICATED', UNVERIFIED)
    const nowMs = world.clock.monotonicMs()
    if (nowMs >= nextReportMs) {
      nextReportMs = nowMs + REPORT_INTERVAL_MS
      reportError({ service, onTelemetry }, 'handle', error)
    }
    return problemReply(error)
  }
  return { ...host, handle }
}
