/**
 * What a monitor sees: one message of an exchange, and the parties to it.
 *
 * A monitor reads headers, clocks and answers, and touches nothing: a world with monitors goes the way
 * that it would go without them.
 */
import type { Fact, Clock, OutgoingRequest, WireResponse } from 'holdfast/internal'

/** Who is asked: one instance of a service. */
export interface Named {
  readonly name: string
  readonly service: string
}

/** Who asks, and by which clock: an incarnation, or a service in a real process (`test/chaos`). */
export interface Party {
  readonly process: Named
  readonly world: { readonly clock: Pick<Clock, 'monotonicMs'> }
}

/** A request on its way. */
export interface Sight {
  readonly from: Party
  /** Who is asked. */
  readonly target: Named
  /** Who should have been, if a name led elsewhere. @defaultValue `target` */
  readonly meant?: Named
  readonly request: Pick<
    OutgoingRequest,
    'method' | 'path' | 'headers' | 'withheldHeaders' | 'body'
  >
}

/** The headers that describe the call, including those that an external service does not receive. */
export function callHeaders({
  headers,
  withheldHeaders,
}: Sight['request']): OutgoingRequest['headers'] {
  return withheldHeaders === undefined ? headers : { ...headers, ...withheldHeaders }
}

/** What is wrong with an arrow: which one, which sentence is not true, and the numbers. */
export interface Breach {
  readonly edge: string
  readonly sentence: string
  readonly detail: string
}

/** One rule that holds on every arrow. Each of its ears gives a breach where the rule is broken. */
export interface Monitor {
  /** A request left. */
  sent?(sight: Sight): Breach | undefined
  /** It arrived, and this one begins to work on it. */
  served?(sight: Sight, by: Party): void
  /** It was answered; whether the answer arrives is another matter. */
  answered?(sight: Sight, answer: WireResponse): Breach | undefined
  /** The caller learned how it ended: by an answer, or by the code of a failure. */
  ended?(sight: Sight, how: WireResponse | string): void
  /** A service stated something. */
  heard?(fact: Fact): Breach | undefined
}

/** The arrow that the request was sent on, whichever instance was asked, and wherever a name led. */
export function edgeOf(sight: Sight): string {
  return `${sight.from.process.service}>${serviceOf(sight)}`
}

/** The service that the caller wanted. */
export function serviceOf({ target, meant = target }: Sight): string {
  return meant.service
}

/** `payments.charge` for `/payments/charge`: how a sentence names what was asked. */
export function asked({ request }: Sight): string {
  return `${request.method} ${request.path}`
}

/** Now, as this one measures time. */
export function nowMsOf({ world }: Party): number {
  return world.clock.monotonicMs()
}

/** Makes room: a monitor remembers so many things of one kind, and forgets the oldest first. */
export function remember<Key, Value>(memory: Map<Key, Value>, key: Key, value: Value): void {
  memory.set(key, value)
  if (memory.size <= REMEMBERED_MAX) return
  const [oldest] = memory.keys()
  if (oldest !== undefined) memory.delete(oldest)
}

const REMEMBERED_MAX = 10_000
