/**
 * Puts a service host together from the core, the features and their adapters.
 */
import { FEATURES } from '../features/index.ts'
import { createServiceHost, type HostOptions, type ServiceHost } from '../host/index.ts'
import { etcdLeases } from './etcd/lease-store.ts'
import { parseMultipart } from './http/multipart.ts'

/** Creates a host with every feature. It does no I/O of its own, so the simulator uses it too. */
export function assembleHost(options: HostOptions): ServiceHost {
  const externalLeases = options.etcd && etcdLeases(options.etcd)
  return createServiceHost(options, { features: FEATURES, externalLeases, parseMultipart })
}
