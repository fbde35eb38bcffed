/**
 * A foreign service belongs to the system and speaks its wire protocol, but is written in another
 * language (docs/services/other-languages.md, ADR 0096).
 *
 * Holdfast does not run it, so it is one of the system's `external` services: it has a configured
 * address and a stub. On the network, it is treated like any other service of the system.
 */
import type { Contract } from '../../calls/model/contract.ts'
import type { Event, NamedOperation } from '../../core/model/event.ts'
import type { Edge } from '../../calls/model/edge.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'

/** The options of `foreignService`. */
export interface ForeignServiceOptions {
  /** The label on the map, such as `'Python'`: 1 to 30 letters, digits, spaces and `#+./-`. */
  readonly language: string
  /**
   * The operations that it may call. Its own code has to apply the deadlines and retries.
   *
   * @defaultValue none
   */
  readonly uses?: readonly Edge[]
  /** The events that it receives. They are sent over HTTP, even with a broker. @defaultValue none */
  readonly subscribesTo?: readonly NamedOperation<Event>[]
  /** The module that exports its `stub` for development, tests and simulations. @defaultValue none */
  readonly stub?: URL
}

/** A declared service in another language. */
export interface ForeignService {
  readonly name: string
  readonly contract: Contract
  readonly stub: URL | undefined
  readonly language: string
  readonly uses: readonly Edge[]
  readonly subscriptions: readonly { readonly event: NamedOperation<Event> }[]
}

/**
 * Declares a service of the system that is written in another language. List it in the system's
 * `external`, and set `HOLDFAST_URL_<NAME>` to its origin.
 *
 * Unlike a third party's API, it is called with mutual TLS, a deadline and the principal, and is
 * trusted to pass a principal on. It must implement docs/services/reference/wire-protocol.md, which
 * `holdfast conform` checks.
 *
 * @throws HF_DECLARATION_INVALID if an option is invalid, an operation has `http` or `publishTo`, or
 *   `subscribesTo` has a `topic`.
 * @example
 * const mailer = foreignService(contract('mailer', {}), {
 *   language: 'Python',
 *   subscribesTo: [orders.placed],
 * })
 * system('shop', { services, external: [mailer] })
 */
export function foreignService(contract: Contract, options: ForeignServiceOptions): ForeignService {
  const { name, operations } = contract['~contract']
  const where = `foreign service '${name}'`
  assertKnownOptions(where, options, ['language', 'uses', 'subscribesTo', 'stub'])
  const { language, uses = [], subscribesTo = [], stub } = options
  if (typeof language !== 'string' || !/^[A-Za-z0-9 #+./-]{1,30}$/.test(language))
    throw invalidDeclaration(where, "`language` must be a short name, such as 'Python'")
  if (subscribesTo.some((each) => each?.kind !== 'event'))
    throw invalidDeclaration(where, '`subscribesTo` must list events, such as `orders.placed`')
  if (
    subscribesTo.some((each) => 'topic' in each) ||
    Object.values(operations).some((each) => 'publishTo' in each)
  )
    throw invalidDeclaration(
      where,
      'it must read and write Kafka topics itself. Remove `publishTo` from its contract, and topics from `subscribesTo`',
    )
  const routed = Object.values(operations).find((each) => each.kind !== 'event' && each.http)
  if (routed !== undefined) {
    const problem = `${routed.name} has \`http\`, but Holdfast serves no public routes for it. Remove that option, or use \`external\` to call an API at its own routes`
    throw invalidDeclaration(where, problem)
  }
  const subscriptions = subscribesTo.map((event) => ({ event }))
  return { name, contract, stub, language, uses, subscriptions }
}

interface Named {
  readonly name: string
}

/** Returns true if one of a system's `external` services was declared with `foreignService`. */
export function isForeign(service: Named): service is ForeignService {
  return 'language' in service
}

/** Returns true if `name` is an external service that does not speak the wire protocol. */
export function isThirdParty(
  system: { readonly external: readonly Named[] },
  name: string,
): boolean {
  return system.external.some((each) => each.name === name && !isForeign(each))
}
