/**
 * Connects to NATS and classifies the client's errors.
 *
 * Invariants:
 *   N1. After a connection is lost, the client reconnects indefinitely to any reachable server in
 *       the cluster.
 *   N2. Error messages never contain a password. They identify servers by host and port.
 */
import { JetStreamApiCodes, JetStreamApiError } from '@nats-io/jetstream'
import {
  connect,
  errors,
  type NatsConnection,
  type NodeConnectionOptions,
} from '@nats-io/transport-node'
import { HoldfastError, isError } from '../../base/errors/index.ts'

/** The servers to connect to and the identity to connect with. */
export interface NatsAddress {
  readonly servers: readonly string[]
  /** The service that connects. Its name appears in the server's monitoring output. */
  readonly service: string
  readonly connection: NodeConnectionOptions
}

/** The oldest server version that supports both delayed redelivery and durable pull consumers. */
const VERSION_MIN = [2, 9] as const

/**
 * The timeout for a JetStream request. A slower request is treated as lost, because the server is
 * stalled or is electing a leader.
 */
export const REQUEST_MS_MAX = 5_000

/** The ping interval. After two missed pings in a row, the client connects to another server. */
const PING_INTERVAL_MS = 2_000

/**
 * Connects to one of the servers and checks its version.
 *
 * @throws HF_BROKER_UNAVAILABLE, HF_BROKER_MISCONFIGURED (effect none)
 */
export async function connectNats({
  servers,
  service,
  connection,
}: NatsAddress): Promise<NatsConnection> {
  const urls = servers.map((each) => new URL(each))
  const [first] = urls
  const client = await connect({
    servers: urls.map(hostOf),
    name: `holdfast ${service}`,
    maxReconnectAttempts: -1,
    // By default the client stops reconnecting after two failed logins, which can happen when an
    // authentication service starts just after the server.
    ignoreAuthErrorAbort: true,
    reconnectTimeWait: 250,
    pingInterval: PING_INTERVAL_MS,
    maxPingOut: 2,
    timeout: REQUEST_MS_MAX,
    ...(first === undefined ? {} : parseAuthOptions(first)),
    ...connection,
  }).catch((cause: unknown) => {
    throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
      detail: `could not connect to a NATS server at ${urls.map(hostOf).join(', ')}: ${describeError(cause)}`,
      effect: 'none',
      cause,
    })
  })
  const version = client.info?.version ?? 'unknown'
  if (isUnsupportedVersion(version)) {
    await client.close()
    throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
      detail: `NATS server version ${version} is not supported. Upgrade to ${VERSION_MIN.join('.')} or later.`,
    })
  }
  return client
}

function hostOf({ hostname, port }: URL): string {
  return `${hostname}:${port === '' ? '4222' : port}`
}

function parseAuthOptions({ username, password, protocol }: URL): NodeConnectionOptions {
  const [user, pass] = [decodeURIComponent(username), decodeURIComponent(password)]
  return {
    ...(protocol === 'tls:' ? { tls: {} } : {}),
    ...(user === '' ? {} : pass === '' ? { token: user } : { user, pass }),
  }
}

/** Returns true if the server is older than `VERSION_MIN`. */
export function isUnsupportedVersion(version: string): boolean {
  return isBefore(version, VERSION_MIN)
}

/**
 * The oldest server version whose replicated acknowledgements are reliable. On 2.9.10, replicas
 * lost acknowledged messages after one server was killed and others were paused. The exact bug is
 * unknown, but this version includes all the fixes for messages that are lost or skipped after a
 * kill (the last is nats-server pull request 6469).
 */
const SAFE_REPLICATION_VERSION_MIN = [2, 10, 26] as const

/** Returns true if replicated streams on this server version can lose acknowledged messages. */
export function hasUnsafeReplication(version: string): boolean {
  return isBefore(version, SAFE_REPLICATION_VERSION_MIN)
}

function isBefore(version: string, minimum: readonly number[]): boolean {
  const parts = version.split('.').map((part) => Number.parseInt(part, 10))
  const firstDifference = minimum.findIndex((part, index) => parts[index] !== part)
  return firstDifference >= 0 && !((parts[firstDifference] ?? 0) > (minimum[firstDifference] ?? 0))
}

/** Matches the error that JetStream returns when a stream has reached a limit. */
const STREAM_FULL_PATTERN = /^maximum (?:messages|bytes) exceeded$/

/** Returns true if JetStream rejected a message because the stream is full. */
export function isStreamFull(error: unknown): error is JetStreamApiError {
  return error instanceof JetStreamApiError && STREAM_FULL_PATTERN.test(error.message)
}

/**
 * JetStream error codes that a retry cannot fix: too few servers for the replicas, insufficient
 * storage, JetStream not enabled for the account, or subjects that overlap with another stream.
 */
const CONFIGURATION_ERROR_CODES: ReadonlySet<number> = new Set([
  10_074, 10_047, 10_039, 10_076, 10_065, 10_023,
])

/**
 * Returns true if the error is caused by configuration, so that a retry would fail in the same way.
 */
export function isConfigurationError(error: unknown): error is JetStreamApiError {
  return error instanceof JetStreamApiError && CONFIGURATION_ERROR_CODES.has(error.code)
}

/** Returns true if no server in the cluster has JetStream enabled. */
export function isJetStreamDisabled(error: unknown, { info }: NatsConnection): boolean {
  const isNotEnabled = isError(error) && error.name === 'JetStreamNotEnabled'
  return info?.jetstream !== true && (isNotEnabled || error instanceof errors.NoRespondersError)
}

/**
 * Returns true if the error suggests that a previously created stream or consumer no longer exists.
 */
export function isResourceMissing(error: unknown): boolean {
  const { StreamNotFound, ConsumerNotFound } = JetStreamApiCodes
  if (error instanceof JetStreamApiError)
    return error.code === StreamNotFound || error.code === ConsumerNotFound
  return isError(error) && error.name === 'JetStreamNotEnabled'
}

/** Returns a short description of a client error. */
export function describeError(error: unknown): string {
  return isError(error) ? error.message.slice(0, 200) : typeof error
}
