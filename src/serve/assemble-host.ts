/**
 * Puts a service host together with all extensions.
 */
import { createServiceHost, type ServiceHost } from '../services/host/host.ts'
import type { HostOptions } from '../services/host/host-options.ts'
import { etcdLeases } from '../extensions/leaders/etcd/lease-store.ts'
import { parseMultipart } from '../services/server/http/multipart.ts'
import { EXTENSIONS } from './extensions.ts'
import { openDurableDatabase, verifyDurability } from '../extensions/quorum/quorum-database.ts'
import { topicReaderOf } from '../extensions/brokers/topic-principal.ts'

/** Creates a host with every extension. It does no I/O of its own, so the simulator uses it too. */
export function assembleHost(options: HostOptions): ServiceHost {
  return createServiceHost(options, {
    extensions: EXTENSIONS,
    openDatabase: openDurableDatabase,
    verifyDurability,
    topicReaderOf,
    externalLeases: options.etcd && etcdLeases(options.etcd),
    parseMultipart,
  })
}
