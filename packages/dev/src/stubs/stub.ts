/**
 * Declares a stub: a typed, stateful replacement for a service (docs/services/stubs.md, ADR 0066).
 *
 * A declaration holds no state. `holdfast dev`, each test and each seed create their own.
 */
import {
  assertKnownOptions,
  type Callable,
  type Contract,
  type HandlerInput,
  invalidDeclaration,
  type Refusals,
  type Refuse,
  type ResultOf,
} from 'holdfast/internal'

/** The argument of a stub's handler. */
export interface StubRequest<Op, State> {
  /** The input, decoded from the path, query string, headers and body. */
  readonly input: HandlerInput<Op>
  /** The state of this run. Change it in place. */
  readonly state: State
  /** Creates a declared business error for the handler to return, as in `refuse.declined(data)`. */
  readonly refuse: Op extends { readonly refuses: infer R extends Refusals } ? Refuse<R> : never
  /** The request's idempotency key, if it has one and the operation declares one. */
  readonly idempotencyKey: string | undefined
  /** The request's headers, by lowercase name. */
  readonly headers: Readonly<Record<string, string>>
}

/**
 * Handles one operation. An output or a business error is stored under the idempotency key, and a
 * repeated request receives it without running the handler. A `Response` is sent as it is and is not
 * stored, so return one only if the request had no effect.
 */
export type StubHandler<Op, State> = (
  request: StubRequest<Op, State>,
) => ResultOf<Op> | Response | Promise<ResultOf<Op> | Response>

/** The argument of a stub's `intercept`. */
export interface InterceptedRequest<State> {
  readonly request: Request
  readonly state: State
  /** Passes a request to the handlers. @defaultValue the intercepted request */
  readonly next: (request?: Request) => Promise<Response>
}

/** The options of `stub`. */
export interface StubOptions<C extends Contract, State> {
  /**
   * Creates the initial state, once per test or seed. Use data that `structuredClone` copies exactly,
   * so that `holdfast dev` can keep it across restarts.
   *
   * @defaultValue no state
   */
  readonly state?: () => State
  /** The handlers by operation. A call to an operation without one fails the test or seed. */
  readonly handlers: {
    readonly [K in keyof Callable<C>]?: StubHandler<Callable<C>[K], NoInfer<State>>
  }
  /**
   * Receives every request before the handlers and the idempotency check do. Use it for latency,
   * outages, credentials, and routes that are not in the contract.
   *
   * @defaultValue none
   */
  readonly intercept?: (
    intercepted: InterceptedRequest<NoInfer<State>>,
  ) => Response | Promise<Response>
}

/** A declared stub whose state has the type `State`. */
export interface Stub<State = unknown> {
  readonly '~stub': {
    readonly contract: Contract
    readonly createState: () => State
    readonly handlers: Readonly<Record<string, ((request: never) => unknown) | undefined>>
    readonly intercept: ((intercepted: never) => Response | Promise<Response>) | undefined
  }
}

/**
 * Returns the current state of the stub that replaces the given stub's service.
 *
 * @throws HF_CONFIG_INVALID if no stub replaces that service.
 */
export type ReadState = <State>(stub: Stub<State>) => State

/**
 * Declares a stub for the service of a contract. Name its module in `external(contract, { stub })`,
 * and `holdfast dev`, `startTestSystem` and the simulator all run it.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown, or a handler matches no command or query.
 * @example
 * export const providerStub = stub(provider, {
 *   state: () => ({ charged: new Array<number>() }),
 *   handlers: {
 *     charge: ({ input, state, refuse }) =>
 *       input.cents > 50_000 ? refuse.declined({}) : { id: `ch_${state.charged.push(input.cents)}` },
 *   },
 * })
 */
export function stub<C extends Contract, State = undefined>(
  contract: C,
  options: StubOptions<C, State>,
): Stub<State> {
  const { name, operations } = contract['~contract']
  const where = `the stub of '${name}'`
  assertKnownOptions(where, options, ['state', 'handlers', 'intercept'])
  // Without the option, `State` is `undefined`.
  const { handlers, intercept, state: createState = () => undefined as State } = options
  if (typeof createState !== 'function')
    throw invalidDeclaration(where, '`state` must be a function that creates the state')
  if (typeof handlers !== 'object') throw invalidDeclaration(where, '`handlers` is missing')
  const unknown = Object.keys(handlers).find(
    (each) => (operations[each]?.kind ?? 'event') === 'event',
  )
  if (unknown !== undefined)
    throw invalidDeclaration(where, `the contract has no command or query '${unknown}'`)
  return Object.freeze({ '~stub': { contract, createState, handlers, intercept } })
}

/** Returns true for a value that `stub` has created. */
export function isStub(value: unknown): value is Stub {
  return typeof value === 'object' && value !== null && '~stub' in value
}

/** Returns the name of the service that a stub replaces. */
export function serviceOf({ '~stub': { contract } }: Stub): string {
  return contract['~contract'].name
}
