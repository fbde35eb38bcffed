/**
 * What one span says about an arrow: a call or an event, between whom, and how it went.
 *
 * Invariants:
 *   G1. A call is seen once, by its caller; by its callee only where the caller did not report it.
 *   G2. A request from outside, with no parent at all, is no arrow between services.
 *   G3. Who answered once at an address is who was called there whenever a call failed: a connection that is
 *       refused leaves no span at the other end, and a service that is down is no stranger.
 */
import type { Span } from './otlp.ts'

/** One call or delivery. */
export interface Sighting {
  readonly kind: 'call' | 'event'
  readonly source: string
  readonly target: string
  readonly operation: string
  readonly ghost: 'source' | 'target' | undefined
  readonly startMs: number
  /** Of an event: how long it was on its way. */
  readonly tookMs: number
  readonly isFailed: boolean
  /** The span that wanted it; empty if unknown. */
  readonly parent: string
  /** How many attempts came before it, if the client says so. */
  readonly resend: number | undefined
}

/** The sightings in the spans, in their order. */
export function* sightingsOf(
  spans: readonly Span[],
  byId: ReadonlyMap<string, Span>,
): Generator<Sighting> {
  const answeredBy = new Map<string, Span>()
  for (const each of spans) {
    if (each.kind === 'server' && each.parent !== undefined) answeredBy.set(each.parent, each)
  }
  const livesAt = residents(spans, answeredBy)
  for (const each of spans) {
    const answer = answeredBy.get(each.id)
    // Behind one address there may be somebody else, who does answer and tells nobody.
    const resident = answer?.service ?? (each.isFailed ? livesAt.get(addressOf(each)) : undefined)
    const seen = sightingOf(each, byId, { answer, resident })
    if (seen !== undefined) yield seen
  }
}

/** Who answers at each address; `undefined` where several do, as behind a gateway. */
function residents(
  spans: readonly Span[],
  answeredBy: ReadonlyMap<string, Span>,
): ReadonlyMap<string, string | undefined> {
  const found = new Map<string, string | undefined>()
  for (const each of spans) {
    const [address, service] = [addressOf(each), answeredBy.get(each.id)?.service]
    if (address === '' || service === undefined) continue
    const isShared = found.has(address) && found.get(address) !== service
    found.set(address, isShared ? undefined : service)
  }
  return found
}

/** Whom a call was for, and what answered it. */
interface Callee {
  readonly answer: Span | undefined
  readonly resident: string | undefined
}

function sightingOf(
  span: Span,
  byId: ReadonlyMap<string, Span>,
  callee: Callee,
): Sighting | undefined {
  if (span.kind === 'client') return asked(span, callee)
  if (span.kind === 'server') return answered(span, byId)
  return span.kind === 'consumer' ? heard(span, byId) : undefined
}

function asked(span: Span, { answer, resident }: Callee): Sighting {
  return {
    ...of(span),
    kind: 'call',
    source: span.service,
    target: resident ?? peerOf(span),
    operation: operationOf(answer ?? span),
    ghost: resident === undefined ? 'target' : undefined,
  }
}

/** Only where no `client` span told of it: a proxy, or a caller that reports nothing. */
function answered(span: Span, byId: ReadonlyMap<string, Span>): Sighting | undefined {
  if (span.parent === undefined) return undefined
  const caller = byId.get(span.parent)
  if (caller?.kind === 'client' || caller?.service === span.service) return undefined
  return {
    ...of(span),
    kind: 'call',
    source: caller?.service ?? 'somebody',
    target: span.service,
    operation: operationOf(span),
    ghost: caller === undefined ? 'source' : undefined,
  }
}

/** A message is joined to its sending by a link or as its child. */
function heard(span: Span, byId: ReadonlyMap<string, Span>): Sighting {
  const causes = [...span.links, ...(span.parent === undefined ? [] : [span.parent])]
  const sent = causes.map((id) => byId.get(id)).find((each) => each !== undefined)
  return {
    ...of(span),
    kind: 'event',
    source: sent?.service ?? 'somebody',
    target: span.service,
    operation: operationOf(span),
    ghost: sent === undefined ? 'source' : undefined,
    // The two clocks are those of two machines: a message that arrives before it left took no time.
    tookMs: sent === undefined ? 0 : Math.max(0, span.startMs - sent.endMs),
  }
}

function of(span: Span): Pick<Sighting, 'startMs' | 'tookMs' | 'isFailed' | 'parent' | 'resend'> {
  const resend = span.attributes.get('http.request.resend_count')
  return {
    startMs: span.startMs,
    tookMs: span.endMs - span.startMs,
    isFailed: span.isFailed,
    parent: span.parent ?? '',
    resend: typeof resend === 'number' ? resend : undefined,
  }
}

/** What the caller called it, by the newest word of the conventions first. */
const PEERS = ['peer.service', 'server.address', 'net.peer.name', 'db.system.name', 'db.system']

/** The name that a caller had for whom it called. */
export function peerOf({ attributes }: Span): string {
  const named = PEERS.map((each) => attributes.get(each)).find((each) => each !== undefined)
  return String(named ?? 'somebody')
}

/** All that a caller said of where it called: a database beside a service has another port or a kind. */
function addressOf({ attributes }: Span): string {
  const said = [...PEERS, 'server.port', 'net.peer.port'].map((each) => attributes.get(each) ?? '')
  return said.join(' ').trim()
}

/** A route and not a path, where the span knows it: paths would make an arrow of every order. */
function operationOf({ name, attributes }: Span): string {
  const route = attributes.get('http.route')
  const destination = attributes.get('messaging.destination.name')
  if (destination !== undefined) return String(destination)
  const method = attributes.get('http.request.method') ?? attributes.get('http.method')
  if (route === undefined) return name
  return method === undefined ? String(route) : `${method} ${route}`
}
