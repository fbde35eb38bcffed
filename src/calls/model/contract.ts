/**
 * A contract declares a service's commands, queries and events. It is a frozen value that both the
 * service and its callers import.
 *
 * The contract holds the provider's guarantees: schemas, idempotency keys, business errors and
 * freshness. A caller's requirements, such as deadlines and retries, are declared on its edge.
 *
 * Invariants:
 *   contracts-import-no-server-code: A contract imports no server code. Its only functions are `idempotencyKey`,
 *     `orderingKey`, `upcast` and a webhook's verifier, which are pure, and those of a `topic`.
 *   contract-names-are-unique: Names are unique within a contract and match /^[a-z][A-Za-z0-9]*$/, because they appear
 *     in URLs, table rows and metrics.
 */
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { type Compensation, type CompensationRules, findCompensated } from './compensation.ts'
import { checkErrorStatus, type ErrorStatus } from './error-status.ts'
import {
  EXTERNAL_ROUTE_OPTIONS,
  type ExternalConventions,
  type ExternalRouteOptions,
  findConventionsProblem,
  findExternalRouteProblems,
} from './external-route.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { type FieldName, ROUTE_OPTIONS, type RouteOptions } from './http-route.ts'
import { type Freshness, type ResolvedFreshness, parseFreshness } from './freshness.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import {
  checkIdempotencyScope,
  type IdempotencyScope,
  type Principal,
} from '../../core/model/principal.ts'
import {
  findSchemaProblem,
  type InputOf,
  type OutputOf,
  type Schema,
  voidSchema,
} from '../../core/model/schema.ts'
import type { Sendable } from '../../core/model/sendable.ts'
import { type Streaming, unwrapOutput } from './streamed-output.ts'
import {
  type Event,
  type EventGroup,
  NAME_PATTERN,
  type NamedOperation,
} from '../../core/model/event.ts'
import { RETENTION_MS_DEFAULT } from '../../core/model/limits.ts'

/**
 * The business errors that an operation declares: the schema of each error's data, by error code.
 */
export type Refusals = Readonly<Record<string, Schema>>

/** The type of `refuses` for an operation that declares no business errors. */
export type NoRefusals = Readonly<Record<never, Schema>> // oxlint-disable-line typescript/no-generated-empty-object-type -- it is meant to have no keys.

/**
 * The public HTTP route of an operation, in addition to its internal route `POST
 * /contract/operation`. Path and query parameters are decoded into the types that the input schema
 * expects. See `docs/services/http-api.md`.
 */
export interface HttpRoute<ErrorName extends string = string, Field extends string = string>
  extends RouteOptions<Field>, ExternalRouteOptions<Field> {
  /**
   * The method and path, such as `'POST /orders'`. Parameters, as in `'GET /orders/:orderId'`,
   * become fields of the input.
   */
  readonly route: `${'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'} /${string}`
  /** The HTTP status of a successful response. @defaultValue 200 */
  readonly status?: number
  /**
   * The 4xx status of each business error on this route, such as `{ notFound: 404 }`. Errors that are
   * not listed have 422. Internal callers receive `refused` in either case.
   *
   * For an external service: the 2xx, 4xx or 5xx statuses of each business error, such as `{
   * declined: 402 }`. A response becomes the first listed error that has its status and whose
   * schema in `refuses` accepts its body. It is then not retried and does not count against the
   * circuit breaker.
   *
   * @defaultValue none
   */
  readonly errorStatus?: ErrorStatus<ErrorName>
}

/**
 * The source of a command's idempotency key: a function of the input, or the caller's
 * `Idempotency-Key` header.
 */
export type IdempotencyKeySource<Input> = ((input: Input) => string) | 'from-caller'

/**
 * An operation that changes state in one transaction of its service. A command with an idempotency
 * key takes effect once per key, while the key is retained.
 */
export interface Command<
  I extends Schema = Schema,
  O extends Schema = Schema,
  R extends Refusals = Refusals,
  Keyed extends boolean = boolean,
  Compensates extends string | undefined = string | undefined,
> {
  readonly kind: 'command'
  readonly input: I
  readonly output: O
  readonly refuses: R
  readonly keyed: Keyed
  readonly idempotencyKey: IdempotencyKeySource<never> | undefined
  /** Present if a public client may omit its key. */
  readonly isKeyOptional?: true
  /** Which requests share a key. Without it, each principal has its own. */
  readonly idempotencyScope?: IdempotencyScope
  /**
   * How long the idempotency key is retained, in milliseconds. After that, a request with the same
   * key runs the command again.
   */
  readonly retentionMs: number
  /** The name of the command that this one undoes, if it was declared with `compensation`. */
  readonly compensates: Compensates
  /** Present if the output is the schema of server-sent events. */
  readonly streaming?: Streaming
  readonly http: HttpRoute | undefined
}

/** A read-only operation, which is safe to retry. */
export interface Query<
  I extends Schema = Schema,
  O extends Schema = Schema,
  R extends Refusals = Refusals,
> {
  readonly kind: 'query'
  readonly input: I
  readonly output: O
  readonly refuses: R
  readonly freshness: ResolvedFreshness
  /** Present if the output is a download, or the schema of server-sent events. */
  readonly streaming?: Streaming
  readonly http: HttpRoute | undefined
}

/**
 * The operations of a contract, by name. The type constrains only `kind`. With a fuller type, the
 * compiler would infer an omitted `refuses` or `output` from it, and a command inside `contract({ …
 * })` could return any business error.
 */
export type Operations = Readonly<
  Record<string, Pick<Command | Query | Event | Compensation, 'kind'>>
>

/** Any command, query or event of a contract. */
export type Operation = NamedOperation<Command | Query | Event>

/**
 * Any contract, as the framework sees it. The metadata is stored under a key that cannot conflict
 * with an operation name.
 */
export interface Contract extends EventGroup {
  readonly '~contract': {
    readonly name: string
    readonly operations: Readonly<Record<string, Operation>>
    /** The schema of the principal, if the service acts for end users. */
    readonly principal?: Schema
  }
}

/** A contract with each of its operations as a typed property. */
export type ContractOf<Ops extends Operations> = Contract & {
  readonly [K in keyof Ops & string]: NamedOperation<Resolved<Ops, Ops[K]>, K>
}

/** Turns a compensation into its command, and leaves other operations unchanged. */
type Resolved<Ops, Op> =
  Op extends Compensation<infer Name>
    ? Ops extends { readonly [N in Name]: { readonly input: infer I extends Schema } }
      ? Command<I, Schema<void>, NoRefusals, true, Name>
      : never
    : Op

/** Records in an operation's type that it has a public route, which `authorize` must cover. */
type Routed<Route> = [Route] extends [never] ? unknown : { readonly http: object }

/** Infers `Route` if the options declare a public route. */
interface RouteOption<Route, Optional> {
  /** Makes the operation public. Without a route, only other services can call it. */
  readonly http?: { readonly route: Route; readonly upload?: { readonly optional?: Optional } }
}

/** Records in a command's type that its handler may receive no file. */
type FileOptional<Optional> = true extends Optional ? { readonly '~optionalFile': true } : unknown

interface CommandOptions<I extends Schema, O extends Schema, R extends Refusals> {
  /** The schema of the input, from Zod, Valibot, ArkType or any other Standard Schema library. */
  readonly input: I
  /** The schema of the output, or `serverSentEvents(schema)`. @defaultValue no output */
  readonly output?: O
  /**
   * The business errors that the command can return: the schema of each error's data, by error
   * code. A business error is final and is never retried.
   *
   * @defaultValue none
   */
  readonly refuses?: R
  /**
   * The public HTTP route. Without one, only other services can call the command.
   *
   * @defaultValue none
   */
  readonly http?: HttpRoute<keyof NoInfer<R> & string, FieldName<InputOf<NoInfer<I>>>>
}

/** The options that make a command idempotent. */
interface IdempotencyOptions<I extends Schema> {
  /**
   * Identifies repeats of the same request. While the key is retained, requests with the same key
   * take effect once and receive the same response. Pass a function of the input, or
   * `'from-caller'` to use the caller's `Idempotency-Key` header. `'optional'` is the same, but a
   * request without the header runs every time instead of being rejected. Calls and generated clients always send one.
   */
  readonly idempotencyKey: IdempotencyKeySource<OutputOf<I>> | 'optional'
  /**
   * Which requests share a key that is derived from the input, if the contract declares a
   * principal. With `'principal'`, each user has separate keys, and so does work without a user.
   * Choose `'tenant'` or `'service'` if the command must take effect once even when different users
   * or a background job send it. They then receive the same stored response. A service with
   * `tenancy` rejects `'service'`. Without a principal, `'service'` is the only scope that there is.
   *
   * It is required for a derived key in a contract with a principal. It is also required if senders whom
   * the service cannot tell apart would share the command's output: anonymous clients, or the users of
   * a calling service.
   *
   * @defaultValue each caller and each user has separate keys
   */
  readonly idempotencyScope?: IdempotencyScope
  /**
   * How long the idempotency key and the stored response are retained. Choose a period longer than
   * any retry, including the redrive of a dead letter. A random key that Holdfast generates for a
   * single call is retained for one day at most.
   *
   * @defaultValue 366 days
   */
  readonly retention?: Duration
}

const HTTP_OPTIONS: readonly string[] = [
  'route',
  'status',
  'errorStatus',
  ...ROUTE_OPTIONS,
  ...EXTERNAL_ROUTE_OPTIONS,
]

/**
 * Declares a command: an operation that changes state in one transaction. Without an
 * `idempotencyKey` a command is not safe to retry, so setting `retry` for it on an edge does
 * not compile.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown.
 */
export function command<
  I extends Schema,
  O extends Schema = Schema<void>,
  R extends Refusals = NoRefusals,
  Route extends string = never,
  Optional extends boolean = false,
>(
  options: CommandOptions<I, O, R> & IdempotencyOptions<I> & RouteOption<Route, Optional>,
): Command<I, O, R, true, undefined> & Routed<Route> & FileOptional<Optional>
export function command<
  I extends Schema,
  O extends Schema = Schema<void>,
  R extends Refusals = NoRefusals,
  Route extends string = never,
  Optional extends boolean = false,
>(
  options: CommandOptions<I, O, R> & RouteOption<Route, Optional>,
): Command<I, O, R, false, undefined> & Routed<Route> & FileOptional<Optional>
export function command(
  options: CommandOptions<Schema, Schema, Refusals> & {
    readonly idempotencyKey?: IdempotencyKeySource<never> | 'optional'
    readonly idempotencyScope?: IdempotencyScope
    readonly retention?: Duration
  },
): Command {
  assertKnownOptions('command', options, [
    'input',
    'output',
    'refuses',
    'http',
    'idempotencyKey',
    'idempotencyScope',
    'retention',
  ])
  assertKnownOptions('command: http', options.http ?? {}, HTTP_OPTIONS)
  const { retention, idempotencyScope } = options
  const isKeyOptional = options.idempotencyKey === 'optional'
  const idempotencyKey =
    options.idempotencyKey === 'optional' ? 'from-caller' : options.idempotencyKey
  // The contract checks again if it has a principal.
  checkIdempotencyScope(idempotencyScope, idempotencyKey, { hasPrincipal: false })
  return {
    kind: 'command',
    input: options.input,
    ...unwrapOutput(options.output ?? voidSchema),
    refuses: options.refuses ?? {},
    keyed: idempotencyKey !== undefined,
    idempotencyKey,
    ...(isKeyOptional ? { isKeyOptional } : {}),
    ...(idempotencyScope === undefined ? {} : { idempotencyScope }),
    retentionMs: retention === undefined ? RETENTION_MS_DEFAULT : durationMs(retention),
    compensates: undefined,
    http: options.http,
  }
}

/**
 * Declares a query: a read-only operation that callers can safely retry, hedge and cache.
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown.
 */
export function query<
  I extends Schema,
  O extends Schema,
  R extends Refusals = NoRefusals,
  Route extends string = never,
>(options: {
  /** The schema of the input, from any Standard Schema library. */
  readonly input: I
  /** The schema of the output, or `download()`, or `serverSentEvents(schema)`. */
  readonly output: O
  /**
   * The business errors that the query can return: the schema of each error's data, by error code.
   * @defaultValue none
   */
  readonly refuses?: R
  /** How stale the response may be. @defaultValue 'primary' */
  readonly freshness?: Freshness
  /**
   * The public HTTP route. Without one, only other services can call the query.
   *
   * @defaultValue none
   */
  readonly http?: HttpRoute<keyof NoInfer<R> & string, FieldName<InputOf<NoInfer<I>>>> & {
    readonly route: Route
  }
}): Query<I, O, R> & Routed<Route> {
  assertKnownOptions('query', options, ['input', 'output', 'refuses', 'freshness', 'http'])
  assertKnownOptions('query: http', options.http ?? {}, HTTP_OPTIONS)
  const declared: Query<I, Schema, R> = {
    kind: 'query',
    input: options.input,
    ...unwrapOutput(options.output),
    refuses: options.refuses ?? ({} as R),
    freshness: parseFreshness(options.freshness),
    http: options.http,
  }
  // `Route` is inferred only if `http` is present.
  return declared as Query<I, O, R> & Routed<Route>
}

/**
 * Declares a contract: the named set of commands, queries and events that a service provides.
 *
 * With `options.principal`, the schema of an end user, the service's handlers receive the user that
 * they act for, and pass it on with their calls and events (`docs/services/authentication.md`).
 * `options.http` gives the conventions of an external service (`docs/services/external-services.md`).
 *
 * @throws HF_DECLARATION_INVALID if a name is not valid in a URL, two routes are the same, or
 *   `http.errorStatus` or a `compensation` is invalid.
 * @example
 * const payments = contract('payments', {
 *   authorize: command({ input: Charge, output: Receipt, idempotencyKey: (c) => c.orderId }),
 * })
 */
export function contract<Ops extends Operations, P extends Schema<unknown, Principal>>(
  name: string,
  operations: Ops & NoInfer<CompensationRules<Ops>>,
  options: { readonly principal: P; readonly http?: ExternalConventions },
): ContractOf<Ops> & { readonly '~contract': { readonly principal: P } }
export function contract<Ops extends Operations>(
  name: string,
  operations: Ops & NoInfer<CompensationRules<Ops>>,
  // The compiler reports the last overload's error, so this one must also explain an invalid principal.
  options?: {
    readonly principal?: Schema<unknown, Principal>
    readonly http?: ExternalConventions
  },
): ContractOf<Ops>
export function contract<Ops extends Operations>(
  name: string,
  operations: Ops,
  {
    http: conventions,
    ...options
  }: { readonly principal?: Schema; readonly http?: ExternalConventions } = {},
): ContractOf<Ops> {
  assertKnownOptions(`contract '${name}'`, options, ['principal', 'http'])
  const marker = options.principal === undefined ? {} : { acceptsPrincipal: true }
  for (const each of [name, ...Object.keys(operations)]) {
    if (!NAME_PATTERN.test(each))
      throwInvalidContract(name, `the name '${each}' must match ${NAME_PATTERN.source}`)
  }
  const entries = resolveCompensations(name, operations).map(
    ([key, op]) => [key, applyConventions(name, [key, op], conventions)] as const,
  )
  if (options.principal !== undefined) assertScopesFitPrincipal(name, entries)
  for (const [key, op] of entries) {
    const problem =
      op.kind === 'event'
        ? findSchemaProblem('payload', op.payload)
        : (findSchemaProblem('input', op.input) ??
          checkErrorStatus(op.http?.errorStatus ?? {}, op.refuses))
    if (problem !== undefined) throwInvalidContract(name, `${key}: ${problem}`)
  }
  const routes = entries.flatMap(([, op]) => (op.kind === 'event' ? [] : (op.http?.route ?? [])))
  const duplicate = routes.find((route, index) => routes.indexOf(route) !== index)
  if (duplicate !== undefined)
    throwInvalidContract(name, `the route '${duplicate}' is declared twice`)
  const named = Object.fromEntries(
    entries.map(([key, op]) => [key, { ...op, ...marker, contract: name, name: key }]),
  )
  // Object.fromEntries loses the type of each key, but the mapping above preserves each operation.
  return deepFreeze({
    ...named,
    '~contract': { name, operations: named, ...options },
  }) as unknown as ContractOf<Ops>
}

/** Returns the operation with the contract's conventions as the defaults of its route. */
function applyConventions(
  name: string,
  [key, op]: readonly [string, Command | Query | Event],
  conventions: ExternalConventions | undefined,
): Command | Query | Event {
  const unknown = conventions && findConventionsProblem(conventions)
  if (unknown !== undefined) throwInvalidContract(name, `http: ${unknown}`)
  if (op.kind === 'event') return op
  if (op.http === undefined) {
    if (conventions === undefined) return op
    throwInvalidContract(name, `${key} needs an http.route, because the contract has http options`)
  }
  if (op.http.idempotencyHeader !== undefined && !(op.kind === 'command' && op.keyed))
    throwInvalidContract(name, `${key}: http.idempotencyHeader needs an idempotencyKey`)
  const http = { ...conventions, ...op.http }
  const isExternal = EXTERNAL_ROUTE_OPTIONS.some((option) => http[option] !== undefined)
  const [problem] = isExternal ? findExternalRouteProblems(http) : []
  if (problem !== undefined) throwInvalidContract(name, `${key}: ${problem}`)
  return { ...op, http }
}

/** A compensation needs a stated scope, because an operator or a job may undo what a user did. */
function assertScopesFitPrincipal(
  name: string,
  entries: readonly (readonly [string, Command | Query | Event])[],
): void {
  for (const [key, op] of entries) {
    if (op.kind !== 'command') continue
    checkIdempotencyScope(op.idempotencyScope, op.idempotencyKey, { hasPrincipal: true })
    if (op.compensates === undefined) continue
    if (typeof op.idempotencyKey !== 'function' || op.idempotencyScope !== undefined) continue
    throwInvalidContract(
      name,
      `'${key}' undoes only calls in its own idempotency scope, so '${op.compensates}' must state its idempotencyScope: 'principal' if only the same user undoes a call, otherwise 'tenant' or 'service'`,
    )
  }
}

/** Lists the operations, with each compensation replaced by its command. */
function resolveCompensations(
  name: string,
  operations: Operations,
): readonly (readonly [string, Command | Query | Event])[] {
  // Only `command`, `query`, `event` and `compensation` create values with these kinds.
  const declared = new Map(
    Object.entries(operations) as [string, Command | Query | Event | Compensation][],
  )
  return [...declared].map(([key, op]) => {
    if (op.kind !== 'compensation') return [key, op]
    // `findCompensated` has checked the kind.
    const { input, idempotencyKey, idempotencyScope, retentionMs } = findCompensated(
      name,
      declared,
      [key, op],
    ) as Command
    const { compensates } = op
    const scope = idempotencyScope === undefined ? {} : { idempotencyScope }
    return [
      key,
      { ...command({ input }), keyed: true, idempotencyKey, ...scope, retentionMs, compensates },
    ]
  })
}

function throwInvalidContract(name: string, detail: string): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', { detail: `contract '${name}': ${detail}` })
}

/** The input type of an operation, as the caller passes it. */
export type CallerInput<Op> = Op extends { readonly input: infer I extends Schema }
  ? Sendable<InputOf<I>>
  : never
/** The input type of an operation, as the handler receives it after validation. */
export type HandlerInput<Op> = Op extends { readonly input: infer I extends Schema }
  ? OutputOf<I>
  : never
/** The output type of an operation, as the handler returns it. */
export type HandlerOutput<Op> = Op extends { readonly output: infer O extends Schema }
  ? InputOf<O>
  : never
/** The output type of an operation, as the caller receives it after validation. */
export type CallerOutput<Op> = Op extends { readonly output: infer O extends Schema }
  ? OutputOf<O>
  : never
/** The business errors of an operation, as a union of `{ code, data }`. */
export type RefusalOf<Op> = Op extends { readonly refuses: infer R extends Refusals }
  ? {
      readonly [K in keyof R & string]: { readonly code: K; readonly data: OutputOf<R[K]> }
    }[keyof R & string]
  : never
