/**
 * `transfer`: an idempotent money transfer over HTTP, on a local database and on one that is 1 ms away.
 * `transfer-production`: the same on a public route, with a JWT, row-level security, metrics and traces.
 *
 * The total CPU time is that of the serving process and PostgreSQL. The client, the collector and the proxy that adds
 * the delay are not part of it, but they share the machine's cores.
 */
import {
  type Benchmark,
  prefixMetrics,
  prefixSample,
  type Role,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { startCollector } from '../method/collector.ts'
import { startPostgres } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { generateSigningKey } from './production.ts'
import { startTransfers, transferMetrics, type Variant } from './sampler.ts'

const PROXY = new URL('../method/delay-proxy.ts', import.meta.url)

const DELAY_MS = 1

const BY_HAND: Variant = { server: 'fastify', statements: 'named' }
const HOLDFAST: Variant = { server: 'holdfast', writes: 'query' }

/** The benchmark of a command that does real work. */
export const transfer: Benchmark = {
  description: 'an idempotent money transfer of four statements, over HTTP and on PostgreSQL',
  metrics: [
    ...transferMetrics(),
    ...prefixMetrics('delayed', `with ${DELAY_MS} ms of delay`, transferMetrics()),
    { name: 'addedMs', unit: 'ms for which the proxy really held a request', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [
    subject('fastify + pg', 'baseline', BY_HAND),
    subject(PREVIOUS, 'other', HOLDFAST, { hasDelayedRun: false }),
    subject('holdfast', 'other', HOLDFAST, { hasDelayedRun: false }),
    subject('holdfast, defer', 'other', { server: 'holdfast', writes: 'defer' }),
  ],
}

/** The benchmark of the same command as it runs in production. */
export const transferProduction: Benchmark = {
  description:
    'an idempotent money transfer with a JWT, row-level security, metrics and 10% tracing',
  metrics: transferMetrics(),
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [
    productionSubject('fastify + pg', 'baseline', BY_HAND),
    productionSubject('holdfast', 'other', HOLDFAST),
  ],
}

function subject(
  name: string,
  role: Role,
  variant: Variant,
  { hasDelayedRun = true } = {},
): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const localUrl = await postgres.fresh('local')
      const local = await startTransfers(
        resources,
        variant,
        localUrl,
        [postgres],
        releaseFlags(name),
      )
      if (!hasDelayedRun) return local
      const url = new URL(await postgres.fresh('delayed'))
      const proxy = await startChild(resources, PROXY, [url.port, String(DELAY_MS)])
      url.port = String(valueOf(await proxy.run('port'), 'port'))
      const delayed = await startTransfers(resources, variant, url.href, [postgres])
      await proxy.run('takeDelay')
      return async () => ({
        ...(await local()),
        ...prefixSample('delayed', await delayed()),
        ...(await proxy.run('takeDelay')),
      })
    },
  }
}

function productionSubject(name: string, role: Role, variant: Variant): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('bank')
      const production = {
        signingKey: generateSigningKey(),
        collector: await startCollector(resources),
      }
      return startTransfers(resources, { ...variant, production }, url, [postgres])
    },
  }
}
