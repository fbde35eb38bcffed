/**
 * Access control between services: denies every internal request that no declared edge allows.
 *
 * The decision uses the identity that the transport verified. Without one, it uses the name that
 * the caller claims in a header. That makes development behave like production, but it is not a
 * security boundary (ADR 0043).
 *
 * Invariants:
 *   calls-need-a-declared-edge: A call is accepted if and only if its caller declares an edge to the operation. The
 *     check reads the route that is then executed, so no encoding of a path can separate the two.
 *   events-come-from-their-producer: An event is accepted only from its producer, or from the consumer itself, which
 *     redelivers the events that wait in its own database.
 *   denied-calls-have-no-effect: A denied request has no effect, uses no quota or idempotency key, and reveals no
 *     stored response.
 *   unknown-callers-learn-no-paths: A caller that has no edge to the service gets the same response for every path.
 *   denial-reports-are-rate-limited: Each pair of caller and operation is reported at most once per REPORT_INTERVAL_MS,
 *     and so are at most UNKNOWN_CALLERS_MAX names that the system does not declare.
 *   stating-principals-needs-permission: A client states a principal only if its declaration allows that.
 */
import type { ServiceContext } from '../context/service-context.ts'
import { HoldfastError, type HoldfastErrorOptions } from '../../core/base/errors/error.ts'
import { listPermissions } from '../model/permissions.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { header, readCaller } from '../../core/http/headers.ts'
import { prebuildRejection } from '../../calls/protocol/prebuilt-rejections.ts'
import type { Reply } from '../../core/http/problem-details.ts'
import type { Route } from './router.ts'

/** The minimum time between two reports of the same denial, in milliseconds. */
export const REPORT_INTERVAL_MS = 60_000

/** The number of undeclared caller names that are reported individually in one interval. */
export const UNKNOWN_CALLERS_MAX = 32

/** Stands for all further undeclared callers. No caller can have this name. */
const OTHER_CALLERS = '(other)'

const DENIED: HoldfastErrorOptions = { detail: 'no declared edge allows this request' }

/** The parts of a request that identify its sender. */
type Sender = Pick<IncomingRequest, 'caller' | 'headers'>

/** The attributes of an event that say where it comes from. */
interface EventOrigin {
  readonly edge: string
  readonly event: string
}

/** A request that no edge allows. */
interface Denial {
  readonly kind: 'call' | 'event'
  /** One of a fixed set of names, never text from the request. */
  readonly operation: string
  /** What the caller tried to do, and the declaration that would allow it. */
  readonly reason: string
}

/** Returns the caller's name. A verified identity takes precedence over the header. */
export function identifyCaller({ caller, headers }: Sender): string {
  return caller ?? readCaller(headers[header.caller])
}

/** The allow list of one service. */
export class AccessControl {
  readonly #serviceContext: ServiceContext
  readonly #operationsByCaller = new Map<string, Set<string>>()
  /** The producers of the service's subscriptions, and the service itself if it has any. */
  readonly #producers = new Set<string>()
  /** Everything in the system that can emit events. */
  readonly #services: ReadonlySet<string>
  readonly #clients: ReadonlySet<string>
  readonly #reject = prebuildRejection('HF_CALLER_DENIED', DENIED)
  readonly #reported = new Set<string>()
  readonly #unknownCallers = new Set<string>()
  #intervalEndsMs = -Infinity

  constructor(serviceContext: ServiceContext) {
    const { service: own, system } = serviceContext
    this.#serviceContext = serviceContext
    this.#services = new Set([...system.services, ...system.external].map(({ name }) => name))
    this.#clients = new Set(system.clients.map(({ name }) => name))
    for (const { kind, caller, service, operation } of listPermissions(system)) {
      if (service !== own.name) continue
      if (kind === 'event') this.#producers.add(caller).add(service)
      else {
        const operations = this.#operationsByCaller.get(caller) ?? new Set()
        this.#operationsByCaller.set(caller, operations.add(operation))
      }
    }
  }

  /** Returns the response that denies a request, or `undefined` if the request may proceed. */
  checkRequest(request: Sender, caller: string, route: Route): Reply | undefined {
    const denial =
      this.#findDenial(caller, route) ?? this.#findImpersonation(request, caller, route)
    return denial !== undefined && this.#deny(request, denial) ? this.#reject() : undefined
  }

  /** Like `checkRequest`, for the health probe that a relay sends to its consumer. */
  checkProbe(request: Sender): Reply | undefined {
    if (this.#producers.has(identifyCaller(request))) return undefined
    return this.#deny(request, this.#notProducer()) ? this.#reject() : undefined
  }

  /**
   * @throws HF_CALLER_DENIED (effect none) unless the caller may deliver all of the events
   * (events-come-from-their-producer).
   */
  assertMayDeliver(request: Sender, events: readonly EventOrigin[]): void {
    const caller = identifyCaller(request)
    const { name } = this.#serviceContext.service
    if (caller === name) return
    const [edgePrefix, eventPrefix] = [`${caller}>`, `${caller}.`]
    const forged = events.find(
      ({ edge, event }) => !edge.startsWith(edgePrefix) || !event.startsWith(eventPrefix),
    )
    if (forged === undefined) return
    const reason = `deliver ${forged.event} over ${forged.edge} to '${name}'. Only the producer of an event may deliver it`
    if (this.#deny(request, { kind: 'event', operation: 'events', reason }))
      throw new HoldfastError('HF_CALLER_DENIED', DENIED)
  }

  #findDenial(caller: string, route: Route): Denial | undefined {
    const operations = this.#operationsByCaller.get(caller)
    if (route.kind === 'operation') {
      const { contract, name } = route.operation
      if (operations?.has(name) === true) return undefined
      const fix = this.#isDeclared(caller)
        ? `List '${name}' in \`only\` of an edge to '${contract}' in its \`uses\``
        : `Declare it in the system's \`clients\`, with an edge to '${contract}' that lists '${name}' in \`only\``
      const reason = `call ${route.qualifiedName}. ${fix}, and deploy '${contract}' with that declaration first`
      return { kind: 'call', operation: route.qualifiedName, reason }
    }
    // A service whose last subscription was removed must learn that from the consumer, or its relay
    // would retry the remaining events forever. `assertMayDeliver` checks the events themselves.
    if (route.kind === 'events') return this.#services.has(caller) ? undefined : this.#notProducer()
    if (operations !== undefined || this.#producers.has(caller)) return undefined
    const reason = `call '${this.#serviceContext.service.name}', because it declares no edge to that service`
    return { kind: 'call', operation: 'unknown', reason }
  }

  #findImpersonation({ headers }: Sender, caller: string, route: Route): Denial | undefined {
    if (route.kind !== 'operation' || headers[header.principal] === undefined) return undefined
    const declared = this.#serviceContext.system.clients.find(({ name }) => name === caller)
    if (declared === undefined || declared.assertsPrincipal) return undefined
    const reason = `call ${route.qualifiedName} with a principal. Declare the client with \`assertsPrincipal: true\` if it may act as any user`
    return { kind: 'call', operation: route.qualifiedName, reason }
  }

  #notProducer(): Denial {
    const reason = `deliver events to '${this.#serviceContext.service.name}', which has no subscription to its events`
    return { kind: 'event', operation: 'events', reason }
  }

  #isDeclared(caller: string): boolean {
    return this.#services.has(caller) || this.#clients.has(caller)
  }

  /** Reports a denial (denial-reports-are-rate-limited), and returns true if it is enforced. */
  #deny(request: Sender, { kind, operation, reason }: Denial): boolean {
    const { service, world, access, onTelemetry } = this.#serviceContext
    const enforced = access !== 'audit'
    const nowMs = world.clock.monotonicMs()
    if (nowMs >= this.#intervalEndsMs) {
      this.#intervalEndsMs = nowMs + REPORT_INTERVAL_MS
      this.#reported.clear()
      this.#unknownCallers.clear()
    }
    const caller = this.#limitName(identifyCaller(request))
    const key = `${caller} ${operation}`
    if (this.#reported.has(key)) return enforced
    this.#reported.add(key)
    onTelemetry({
      type: 'access.denied',
      service: service.name,
      caller,
      verified: request.caller !== undefined,
      kind,
      operation,
      enforced,
      detail: `'${caller}' may not ${reason}.`,
    })
    return enforced
  }

  /** Declared callers are always named, so a flood of invented names cannot hide their denials. */
  #limitName(caller: string): string {
    if (this.#isDeclared(caller) || this.#unknownCallers.has(caller)) return caller
    if (this.#unknownCallers.size >= UNKNOWN_CALLERS_MAX) return OTHER_CALLERS
    this.#unknownCallers.add(caller)
    return caller
  }
}
