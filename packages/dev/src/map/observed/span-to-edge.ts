/**
 * Converts trace spans to edge samples: the calls and event deliveries between services.
 *
 * Invariants:
 *   one-sample-per-call: Each call yields one sample. It comes from the caller's span, or from the callee's if the
 *     caller reported none.
 *   parentless-request-is-external: A request without a parent span comes from outside and is not an edge between
 *     services.
 *   failed-call-follows-its-address: A failed call to an address is attributed to the service that has responded at
 *     that address. A refused connection leaves no server span, so a service that is down would otherwise appear as an
 *     unknown peer.
 */
import type { Span } from './otlp.ts'

/** One observed call or event delivery. */
export interface EdgeSample {
  readonly kind: 'call' | 'event'
  readonly source: string
  readonly target: string
  readonly operation: string
  readonly missingEnd: 'source' | 'target' | undefined
  readonly startMs: number
  /** For an event, this is the delivery lag. */
  readonly durationMs: number
  readonly isFailed: boolean
  /** The id of the parent span, or an empty string if it is unknown. */
  readonly parent: string
  /** The number of earlier attempts, if the client reports it. */
  readonly resendCount: number | undefined
}

/** Yields the edge samples in the spans, in span order. */
export function* extractEdgeSamples(
  spans: readonly Span[],
  byId: ReadonlyMap<string, Span>,
): Generator<EdgeSample> {
  const serverSpanByParent = new Map<string, Span>()
  for (const each of spans) {
    if (each.kind === 'server' && each.parent !== undefined)
      serverSpanByParent.set(each.parent, each)
  }
  const serviceByAddress = mapAddressesToServices(spans, serverSpanByParent)
  for (const each of spans) {
    const serverSpan = serverSpanByParent.get(each.id)
    // Only a failed call is attributed by its address (failed-call-follows-its-address). A successful call without a
    // server span may have reached a different, uninstrumented service at the same address.
    const targetService =
      serverSpan?.service ?? (each.isFailed ? serviceByAddress.get(addressOf(each)) : undefined)
    const sample = toEdgeSample(each, byId, { serverSpan, targetService })
    if (sample !== undefined) yield sample
  }
}

/**
 * Maps each address to the service that responds there, or to `undefined` if several do, as behind
 * a gateway.
 */
function mapAddressesToServices(
  spans: readonly Span[],
  serverSpanByParent: ReadonlyMap<string, Span>,
): ReadonlyMap<string, string | undefined> {
  const found = new Map<string, string | undefined>()
  for (const each of spans) {
    const [address, service] = [addressOf(each), serverSpanByParent.get(each.id)?.service]
    if (address === '' || service === undefined) continue
    const isShared = found.has(address) && found.get(address) !== service
    found.set(address, isShared ? undefined : service)
  }
  return found
}

/** The target of a call: its server span and its service, where they are known. */
interface Callee {
  readonly serverSpan: Span | undefined
  readonly targetService: string | undefined
}

function toEdgeSample(
  span: Span,
  byId: ReadonlyMap<string, Span>,
  callee: Callee,
): EdgeSample | undefined {
  if (!isCall(span)) return undefined
  if (span.kind === 'client') return fromClientSpan(span, callee)
  if (span.kind === 'server') return fromServerSpan(span, byId)
  return span.kind === 'consumer' ? fromConsumerSpan(span, byId) : undefined
}

/** The spans with which OpenTelemetry's instrumentations report the steps of opening a connection. */
const CONNECTION_STEP = /^(?:dns\.\w+|(?:tcp|tls|ipc)\.connect)$/

/**
 * Returns false for a step of opening a connection, and for a statement of a Holdfast service, whose
 * database is part of that service. The sending of an event is no call either, because its consumer's span reports it.
 */
export function isCall({ name, kind, attributes }: Span): boolean {
  if (CONNECTION_STEP.test(name)) return false
  if (kind === 'client' && attributes.get('messaging.system') === 'holdfast') return false
  return !(attributes.has('holdfast.service') && attributes.has('db.system.name'))
}

function fromClientSpan(span: Span, { serverSpan, targetService }: Callee): EdgeSample {
  return {
    ...commonFields(span),
    kind: 'call',
    source: span.service,
    target: targetService ?? peerOf(span),
    operation: operationOf(serverSpan ?? span),
    missingEnd: targetService === undefined ? 'target' : undefined,
  }
}

/** Used only if no `client` span reported the call, as with a proxy or an uninstrumented caller. */
function fromServerSpan(span: Span, byId: ReadonlyMap<string, Span>): EdgeSample | undefined {
  if (span.parent === undefined) return undefined
  const caller = byId.get(span.parent)
  if (caller?.kind === 'client' || caller?.service === span.service) return undefined
  return {
    ...commonFields(span),
    kind: 'call',
    source: caller?.service ?? 'unknown',
    target: span.service,
    operation: operationOf(span),
    missingEnd: caller === undefined ? 'source' : undefined,
  }
}

/** A consumer span refers to its producer through a span link or as its child. */
function fromConsumerSpan(span: Span, byId: ReadonlyMap<string, Span>): EdgeSample {
  // Holdfast's links lead to the other events of a batch.
  const links = span.attributes.has('holdfast.service') ? [] : span.links
  const causes = [...links, ...(span.parent === undefined ? [] : [span.parent])]
  const producer = causes.map((id) => byId.get(id)).find((each) => each !== undefined)
  return {
    ...commonFields(span),
    kind: 'event',
    source: producer?.service ?? 'unknown',
    target: span.service,
    operation: operationOf(span),
    missingEnd: producer === undefined ? 'source' : undefined,
    // The timestamps come from different machines, so clock skew can make the lag negative.
    durationMs: producer === undefined ? 0 : Math.max(0, span.startMs - producer.endMs),
  }
}

function commonFields(
  span: Span,
): Pick<EdgeSample, 'startMs' | 'durationMs' | 'isFailed' | 'parent' | 'resendCount'> {
  const resendCount = span.attributes.get('http.request.resend_count')
  return {
    startMs: span.startMs,
    durationMs: span.endMs - span.startMs,
    isFailed: span.isFailed,
    parent: span.parent ?? '',
    resendCount: typeof resendCount === 'number' ? resendCount : undefined,
  }
}

/** The attributes that can name a call's target, with the newest semantic conventions first. */
const PEER_ATTRIBUTES = [
  'service.peer.name',
  'peer.service',
  'server.address',
  'net.peer.name',
  'db.system.name',
  'db.system',
]

/** Some clients report these ports and others omit them, so they would split one server in two. */
const DEFAULT_PORTS = new Set(['80', '443'])

/** Returns the name that a client span gives to its target. An address includes its port. */
export function peerOf({ attributes }: Span): string {
  const key = PEER_ATTRIBUTES.find((each) => attributes.has(each))
  if (key === undefined) return 'unknown'
  const name = String(attributes.get(key))
  const port = attributes.get('server.port') ?? attributes.get('net.peer.port')
  const isAddress = key === 'server.address' || key === 'net.peer.name'
  if (!isAddress || port === undefined || DEFAULT_PORTS.has(String(port))) return name
  return `${name.includes(':') ? `[${name}]` : name}:${port}`
}

/**
 * Combines all address attributes, so that a database on a service's host is distinguished by its
 * port or type.
 */
function addressOf({ attributes }: Span): string {
  const parts = [...PEER_ATTRIBUTES, 'server.port', 'net.peer.port'].map(
    (each) => attributes.get(each) ?? '',
  )
  return parts.join(' ').trim()
}

/**
 * Prefers the route to the path, because paths would create a separate edge for every resource id.
 */
function operationOf({ name, attributes }: Span): string {
  const route = attributes.get('http.route')
  const destination = attributes.get('messaging.destination.name')
  if (destination !== undefined) return String(destination)
  const method = attributes.get('http.request.method') ?? attributes.get('http.method')
  if (route === undefined) return name
  return method === undefined ? String(route) : `${method} ${route}`
}
