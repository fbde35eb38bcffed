/**
 * Puts a service host together from the core, and from only the features and adapters that it needs (ADR 0106).
 */
import { loadFeatures } from './load-features.ts'
import { createServiceHost, type ServiceHost } from '../services/host/host.ts'
import type { HostOptions } from '../services/host/host-options.ts'
import { usageOf } from '../services/host/service-extension.ts'
import { bodyStyleOf } from '../calls/model/streamed-routes.ts'

/** Like `assembleHost`, but it imports modules, so the simulator cannot use it. */
export async function loadHost(options: HostOptions): Promise<ServiceHost> {
  const { etcd } = options
  const usage = usageOf(options)
  const operations = Object.values(options.service.contract['~contract'].operations)
  const hasUpload = operations.some((each) => bodyStyleOf(each) === 'upload')
  return createServiceHost(options, {
    features: { used: await loadFeatures(usage), load: (names) => loadFeatures(usage, names) },
    externalLeases:
      etcd && (await import('../extensions/leaders/etcd/lease-store.ts')).etcdLeases(etcd),
    parseMultipart: hasUpload
      ? (await import('../services/server/http/multipart.ts')).parseMultipart
      : undefined,
  })
}
