/**
 * The monitor interface and the messages that monitors observe.
 *
 * A monitor only reads headers, clocks and responses, so a run behaves the same with or without
 * monitors.
 */
import type { TelemetryEvent, Clock, OutgoingRequest, WireResponse } from 'holdfast/internal'

/** Identifies one instance of a service. */
export interface InstanceIdentity {
  readonly name: string
  readonly service: string
}

/**
 * A sender or receiver with its clock. It is an incarnation, or a service in a real process
 * (`test/chaos`).
 */
export interface Participant {
  readonly process: InstanceIdentity
  readonly world: { readonly clock: Pick<Clock, 'monotonicMs'> }
}

/** A request in transit. */
export interface ObservedMessage {
  readonly from: Participant
  /** The instance that receives the request. */
  readonly target: InstanceIdentity
  /** The instance that the sender addressed, if the name was misrouted. @defaultValue `target` */
  readonly intended?: InstanceIdentity
  readonly request: Pick<
    OutgoingRequest,
    'method' | 'path' | 'headers' | 'withheldHeaders' | 'workflowAttempt' | 'body'
  >
}

/**
 * Returns the headers that describe the call, including those that an external service does not
 * receive.
 */
export function callHeaders({
  headers,
  withheldHeaders,
}: ObservedMessage['request']): OutgoingRequest['headers'] {
  return withheldHeaders === undefined ? headers : { ...headers, ...withheldHeaders }
}

/** A violation of a built-in invariant, with the edge, the name of the check and the details. */
export interface MonitorViolation {
  readonly edge: string
  readonly check: string
  readonly detail: string
}

/** Checks one invariant on every edge. A hook returns a violation if it detects one. */
export interface Monitor {
  /** Called when a request is sent. */
  onSend?(message: ObservedMessage): MonitorViolation | undefined
  /** Called when `server` starts handling a request. */
  onServe?(message: ObservedMessage, server: Participant): void
  /** Called when a response is sent, whether or not it arrives. */
  onResponse?(message: ObservedMessage, response: WireResponse): MonitorViolation | undefined
  /** Called when the caller receives a response or an error code. */
  onCallEnd?(message: ObservedMessage, outcome: WireResponse | string): void
  /** Called for each telemetry event from a service. */
  onTelemetry?(event: TelemetryEvent): MonitorViolation | undefined
}

/** Returns the edge on which the request was sent, regardless of which instance received it. */
export function edgeOf(message: ObservedMessage): string {
  return `${message.from.process.service}>${serviceOf(message)}`
}

/** Returns the service that the caller addressed. */
export function serviceOf({ target, intended = target }: ObservedMessage): string {
  return intended.service
}

/** Describes a request by its method and path, such as `POST /payments/charge`. */
export function describeRequest({ request }: ObservedMessage): string {
  return `${request.method} ${request.path}`
}

/** Returns the current time on a participant's monotonic clock. */
export function nowMsOf({ world }: Participant): number {
  return world.clock.monotonicMs()
}

/** Sets a map entry, and evicts the oldest entry if the map exceeds its size limit. */
export function setBounded<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  map.set(key, value)
  if (map.size <= ENTRIES_MAX) return
  const [oldest] = map.keys()
  if (oldest !== undefined) map.delete(oldest)
}

const ENTRIES_MAX = 10_000
