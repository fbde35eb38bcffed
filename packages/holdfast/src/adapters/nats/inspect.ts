/**
 * Reads the state of a service's JetStream streams for `holdfast doctor`, without changing them.
 */
import { JetStreamApiCodes, JetStreamApiError, jetstreamManager } from '@nats-io/jetstream'
import { HoldfastError } from '../../base/errors/index.ts'
import { connectNats, describeError, REQUEST_MS_MAX } from './connection.ts'
import { inboxPrefix, streamName } from './names.ts'

/** The service whose credentials are used, and its event edges. */
export interface NatsInspection {
  readonly servers: readonly string[]
  readonly service: string
  readonly prefix: string
  readonly edges: readonly string[]
}

/** The state of one stream. */
interface StreamState {
  readonly name: string
  /** The configured number of replicas, or 0 if the stream does not exist. */
  readonly replicas: number
  /** The number of replicas that are up to date, or 0 if the stream has no leader. */
  readonly current: number
}

/** The version of the server that responded, and the streams. */
export interface NatsState {
  readonly version: string
  readonly streams: readonly StreamState[]
}

/** Connects and reads. @throws HF_BROKER_UNAVAILABLE, HF_BROKER_MISCONFIGURED (effect none) */
export async function inspect(options: NatsInspection): Promise<NatsState> {
  const { servers, service, prefix, edges } = options
  const connection = await connectNats({
    servers,
    service,
    connection: { inboxPrefix: inboxPrefix(prefix, service) },
  })
  try {
    // This requests the account's information, which a cluster provides only while it has a leader.
    const manager = await jetstreamManager(connection, { timeout: REQUEST_MS_MAX })
    const read = async (name: string): Promise<StreamState> => {
      try {
        const { config, cluster } = await manager.streams.info(name)
        const followers = (cluster?.replicas ?? []).filter((each) => each.current && !each.offline)
        const hasLeader = config.num_replicas === 1 || Boolean(cluster?.leader)
        return {
          name,
          replicas: config.num_replicas,
          current: hasLeader ? followers.length + 1 : 0,
        }
      } catch (error) {
        if (error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamNotFound)
          return { name, replicas: 0, current: 0 }
        throw error
      }
    }
    const streams = await Promise.all(edges.map((edge) => read(streamName(prefix, edge))))
    return { version: connection.info?.version ?? 'unknown', streams }
  } catch (cause) {
    throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
      detail: `JetStream does not respond: ${describeError(cause)}`,
      fix: 'Enable JetStream, and start a majority of the servers.',
      effect: 'none',
      cause,
    })
  } finally {
    await connection.close()
  }
}
