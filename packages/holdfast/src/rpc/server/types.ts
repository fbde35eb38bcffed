/**
 * The words of the incoming pipeline: one request on its way in, and what it learns on that way.
 */
import { Deadline } from '../../time/index.ts'
import { assert } from '../../errors/index.ts'
import {
  childTrace,
  luggageIn,
  parseTraceparent,
  type PublicClient,
  type Trace,
} from '../../telemetry/index.ts'
import { type Criticality, DEADLINE_MS_MAX } from '../../model/index.ts'
import { criticalities } from '../../policy/index.ts'
import type { IncomingRequest, TimedSignal, WireResponse } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import type { Calls } from '../client/client.ts'
import { readCriticality, readRank } from '../protocol/criticality.ts'
import type { Degradation } from '../protocol/degraded.ts'
import type { Gate } from './drain.ts'
import type { Newcomer, Pressure, Stay } from './load-monitor.ts'
import type { PublicPolicy } from './public-request.ts'
import type { Reply } from '../protocol/problem-details.ts'
import type { Asked, Route, Router } from './router.ts'
import { ANONYMOUS, header } from '../protocol/headers.ts'

/** What the hops share: the site, and the few things that outlive one request. */
export interface Entrance {
  readonly site: Site
  readonly router: Router
  readonly publicPolicy: PublicPolicy
  readonly gate: Gate
  readonly pressure: Pressure
  /** The service's own calls to its neighbours. */
  readonly neighbours: Calls
  readonly receive: EventReceiver
}

/** Handles a delivery of events. It never rejects. */
export type EventReceiver = (
  site: Site,
  request: IncomingRequest,
  calls: Calls,
) => Promise<WireResponse>

/** One request on its way in. Each hop writes down what it found out, and what it must give back. */
export interface Incoming {
  readonly request: IncomingRequest
  readonly trace: Trace
  readonly route: Route
  /** The key of the client's address if the request is public, and `undefined` if it is internal. */
  readonly publicAddress: string | undefined
  /** The public client that sent the request, or that an internal caller acts for; from `deadline` on. */
  client: PublicClient | undefined
  /** Who calls; from `identity` on. */
  caller: string
  /** How much it matters, as the caller says. Inherited by what the work calls. */
  readonly criticality: Criticality
  /** Among the requests of that criticality, as whoever began the work says; inherited likewise. */
  readonly rank: number | undefined
  /** When it arrived. Until its body is read no time passes, so that this is now for the hops above. */
  readonly beganMs: number
  deadline: Deadline
  /** Aborts at the deadline, or when the caller went away; from `timeout` on. */
  timed: TimedSignal | undefined
  /** The way on from `timeout`, where the caller can be turned away whatever the hops below still do. */
  rest: Pick<Rest, 'turnAway'> | undefined
  /** How often its caller may ask at once after this; `undefined` before `quota`, or without one. */
  quotaLeft: number | undefined
  /** Its place among those who were let in; from `place` on. */
  stay: Stay | undefined
  /** The input as JSON says it; from `body` on. */
  sent: unknown
  /** The same as its schema reads it; from `input` on. */
  input: unknown
  /** The idempotency key, or `undefined` if the operation has none. */
  key: string | undefined
  /** How a neighbour answered with less than it would have said; the worst of it. */
  degraded: Degradation | undefined
  /** A command of a neighbour was called for it: whatever fails from now on, something may have happened. */
  hasCommanded: boolean
}

/** The rest of the way. */
export type Way = (incoming: Incoming) => Promise<Reply>

/** On the way in: `undefined` lets the request pass; a reply, or what it throws, turns it round here. */
export type Pass = (incoming: Incoming) => Reply | undefined | Promise<Reply | undefined>

/** On the way back, for each request that `pass` let in; `undefined` where something was thrown below. */
export type Back = (incoming: Incoming, reply: Reply | undefined, nowMs: number) => void

/** Answers what was thrown below. */
export type Rescue = (incoming: Incoming, error: unknown) => Reply

/** What a hop does with each request. */
export interface Step {
  readonly pass?: Pass
  readonly back?: Back
  readonly rescue?: Rescue
  /** Lets the request go on from here, where the caller may be answered before the work below has ended. */
  readonly within?: (incoming: Incoming, rest: Rest) => void
}

/** The rest of the way. */
export interface Rest {
  goOn(): void
  /** Answers the caller at once, or with what was thrown, whatever the hops below still do. */
  turnAway(said: Reply | Error): void
}

/** One place in the list. `why` says what breaks if it stood elsewhere. */
export interface Hop {
  readonly name: string
  readonly why: string
  /** Its numbers that no service can change. */
  readonly fixed?: Readonly<Record<string, number>>
  /** `undefined` where this service has no use for the hop. */
  readonly step: (entrance: Entrance) => Step | undefined
}

/** A request as it arrives. Reads what every later hop wants to know, and refuses nothing. */
export function arrive(
  { site, router }: Entrance,
  request: IncomingRequest,
  publicAddress?: string,
): Incoming {
  const { clock, random } = site.world
  const { headers, method, path } = request
  const beganMs = clock.monotonicMs()
  const claim = headers[header.criticality]
  return {
    request,
    trace: childTrace(random, parseTraceparent(headers[header.traceparent]), luggageIn(headers)),
    route: router(method, path),
    publicAddress,
    client: undefined,
    caller: ANONYMOUS,
    criticality: readCriticality(claim),
    rank: readRank(claim),
    beganMs,
    deadline: Deadline.at(clock, beganMs + DEADLINE_MS_MAX),
    timed: undefined,
    rest: undefined,
    quotaLeft: undefined,
    stay: undefined,
    sent: undefined,
    input: undefined,
    key: undefined,
    degraded: undefined,
    hasCommanded: false,
  }
}

/**
 * The name under which the caller's requests are counted. A public client is counted by its address, unless the
 * server authenticated it. The prefix keeps public and internal names apart: a caller's name has no colon.
 */
export function accountOf({ caller, publicAddress, request }: Incoming): string {
  return publicAddress === undefined ? caller : `public:${request.caller ?? publicAddress}`
}

/** The request as the queue sees it. Only for hops below `route`. */
export function newcomerOf(incoming: Incoming): Newcomer {
  const { criticality, deadline } = incoming
  const importance = criticalities.indexOf(criticality)
  return { operation: askedIn(incoming).name, untilMs: deadline.atMs, importance }
}

/** The operation that was asked for. Only for hops below `route`. */
export function askedIn({ route }: Incoming): Asked {
  assert(route.kind === 'operation', 'only a request for an operation passes `route`')
  return route.asked
}

/** `orders.place`. What strangers wrote is no name: it would fill every table of metrics. */
export function workOf({ route }: Incoming): string {
  return route.kind === 'operation' ? route.work : route.kind
}
