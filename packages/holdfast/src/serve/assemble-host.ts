/**
 * Puts a service host together from the core, the features and their adapters.
 */
import { FEATURES } from './extensions.ts'
import { createServiceHost, type ServiceHost } from '../services/host/host.ts'
import type { HostOptions } from '../services/host/host-options.ts'
import { etcdLeases } from '../extensions/leaders/etcd/lease-store.ts'
import { parseMultipart } from '../services/server/http/multipart.ts'

/** Creates a host with every feature. It imports no module and does no I/O of its own, so the simulator can use it. */
export function assembleHost(options: HostOptions): ServiceHost {
  const externalLeases = options.etcd && etcdLeases(options.etcd)
  const features = { used: FEATURES, load: async () => FEATURES }
  return createServiceHost(options, { features, externalLeases, parseMultipart })
}
