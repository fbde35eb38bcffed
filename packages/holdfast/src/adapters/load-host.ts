/**
 * Puts a service host together from the core, and from only the features and adapters that it needs (ADR 0106).
 */
import { loadFeatures } from '../features/loader/index.ts'
import { createServiceHost, type HostOptions, type ServiceHost, usageOf } from '../host/index.ts'

/** Like `assembleHost`, but it imports modules, so the simulator cannot use it. */
export async function loadHost(options: HostOptions): Promise<ServiceHost> {
  const { etcd } = options
  const usage = usageOf(options)
  return createServiceHost(options, {
    features: { used: await loadFeatures(usage), load: (names) => loadFeatures(usage, names) },
    externalLeases: etcd && (await import('./etcd/lease-store.ts')).etcdLeases(etcd),
    async *parseMultipart(body, contentType) {
      yield* (await import('./http/multipart.ts')).parseMultipart(body, contentType)
    },
  })
}
