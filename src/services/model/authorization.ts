/**
 * The options with which a service authenticates end users and states who may call each public
 * route.
 *
 * Invariants:
 *   one-rule-per-public-operation: Each operation with a public route has exactly one rule, and no other operation has
 *     one.
 *   get-routes-change-nothing: No command has a GET route.
 *   shared-keys-need-request-rules: In a service with a principal, a public command whose idempotency keys are shared
 *     by all users has a rule that examines the request, because the key alone no longer separates them.
 *   tenants-never-share-keys: With `tenancy`, no idempotency key is shared by tenants, because a replay bypasses
 *     row-level security. A webhook's event ID is exempt, because only its sender receives the response.
 */
import type { Authenticator } from './authenticator.ts'
import type { Contract, HandlerInput } from '../../calls/model/contract.ts'
import type { Callable } from '../../calls/model/edge.ts'
import type { SqlExecutor } from '../../core/model/executor.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import type { PrincipalOf } from '../../core/model/principal.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import { assertScopesAreStated } from './key-scope.ts'
import {
  type BackgroundWork,
  findTenantProblems,
  type ServiceTenancy,
  type Tenancy,
} from './tenancy.ts'

/** The context of an authorization rule. */
export interface AuthorizationContext<P, Input, Tx = SqlExecutor> {
  /** The authenticated user. */
  readonly principal: P
  /** The input, as parsed by the operation's schema. */
  readonly input: Input
  /**
   * Reads the service's database, within the principal's tenant if the service declares `tenancy`.
   * It is the same SQL client as a handler's `tx`, but each statement runs in its own read-only transaction.
   */
  readonly db: Tx
}

/**
 * Who may call a public route. `'authenticated'` and a function respond with 401 if there is no
 * principal. A function that returns anything but `true` responds with 403.
 */
export type AuthorizationRule<P = never, Input = never, Tx = SqlExecutor> =
  | 'anyone'
  | 'authenticated'
  | ((context: AuthorizationContext<P, Input, Tx>) => Promise<boolean> | boolean)

/** The names of the operations that have a public route. */
export type PublicName<C> = {
  [K in keyof C & string]: C[K] extends { readonly http: object } ? K : never
}[keyof C & string]

/** Any rule but `'anyone'` needs `contract(name, operations, { principal })`. */
export interface ContractNeedsAPrincipal {
  readonly '~rule': 'ContractNeedsAPrincipal'
}

/** One rule for each operation of the contract that has a public route. */
export type AuthorizationRules<C extends Contract, Tx = SqlExecutor> = {
  readonly [K in PublicName<C>]: [PrincipalOf<C>] extends [never]
    ? 'anyone' | ContractNeedsAPrincipal
    : AuthorizationRule<PrincipalOf<C>, HandlerInput<C[K]>, Tx>
}

/** Requires `authorize` if the contract has a public route. */
export type AuthorizeOption<C extends Contract, Tx> = [PublicName<C>] extends [never]
  ? // The operations of a contract that is typed only as `Contract` are checked at run time.
    { readonly authorize?: Contract extends C ? Readonly<Record<string, 'anyone'>> : never }
  : {
      /** Who may call each public route. The rule runs before a stored response is replayed. */
      readonly authorize: AuthorizationRules<C, Tx>
    }

/** The service options that concern end users, apart from `authorize`. */
export interface AuthenticationOptions<C extends Contract = Contract> {
  /**
   * How public requests are authenticated. With several authenticators, the first one that accepts
   * a credential decides, unless the request also has a token or key that none accepts.
   *
   * @defaultValue none, so all public requests are anonymous
   */
  readonly authenticate?: Authenticator | readonly Authenticator[]
  /**
   * Runs the handlers' statements as `role`, with the setting `holdfast.tenant` set to
   * `principal.tenant`. Work that has no tenant must be declared (`docs/services/multi-tenancy.md`).
   *
   * @defaultValue none
   */
  readonly tenancy?: Tenancy<NoInfer<C>>
  /**
   * The commands and queries whose handlers may read, message and change the jobs and runs of all users
   * in the tenant, such as an approval by a manager. Other handlers do not find the work of another
   * user, and a change of it fails with HF_FORBIDDEN.
   *
   * @defaultValue none
   */
  readonly acrossUsers?: readonly (keyof Callable<NoInfer<C>> & string)[]
}

/** The resolved end-user options of a service. */
export interface ServiceAuth {
  readonly authenticators: readonly Authenticator[]
  /** The rule of each operation that has a public route, by operation name. */
  readonly authorize: Readonly<Record<string, AuthorizationRule>>
  readonly tenancy: ServiceTenancy | undefined
  readonly acrossUsers: readonly string[]
}

/**
 * Checks the end-user options of a service (one-rule-per-public-operation, shared-keys-need-request-rules,
 * anonymous-entry-points-are-listed).
 * @throws HF_DECLARATION_INVALID
 */
export function resolveAuth(
  contract: Contract,
  options: Pick<AuthenticationOptions, 'authenticate'> &
    BackgroundWork & {
      readonly tenancy?: ServiceTenancy
      readonly authorize?: object
      readonly acrossUsers?: readonly string[]
      readonly subscriptions?: readonly Subscription[]
    },
): ServiceAuth {
  const where = `service '${contract['~contract'].name}'`
  const { authenticate = [], tenancy, subscriptions = [], acrossUsers = [] } = options
  assertKnownOptions(`${where}: tenancy`, tenancy ?? {}, ['role', 'webhooks', 'withoutTenant'])
  const authorize = Object.fromEntries(Object.entries(options.authorize ?? {}))
  const auth: ServiceAuth = {
    authenticators: [authenticate].flat(),
    authorize,
    tenancy,
    acrossUsers,
  }
  const problems = [
    ...acrossUsers
      .filter((name) => !Object.hasOwn(contract['~contract'].operations, name))
      .map((name) => `acrossUsers has '${name}', which is not an operation of the contract`),
    ...findRuleProblems(contract, auth),
    ...findSetupProblems(contract, auth, subscriptions),
    ...(tenancy === undefined ? [] : findTenantProblems(contract, tenancy, authorize, options)),
  ]
  if (problems.length > 0) throw invalidDeclaration(where, problems.join('; '))
  assertNoCommandOnGet(where, contract)
  assertScopesAreStated(where, contract, authorize)
  return auth
}

function assertNoCommandOnGet(where: string, contract: Contract): void {
  const unsafe = Object.values(contract['~contract'].operations).find(
    (each) => each.kind === 'command' && each.http?.route.startsWith('GET ') === true,
  )
  if (unsafe === undefined) return
  throw invalidDeclaration(
    where,
    `the command '${unsafe.name}' has a GET route, which any website, link preview or prefetch can request`,
    'Give it a POST route, and let a link open a page that sends the POST. ' +
      'If a protocol prescribes GET, as for the callback of OAuth, use `rawRoute`.',
  )
}

function findRuleProblems(contract: Contract, auth: ServiceAuth): readonly string[] {
  const rules = new Map<string, unknown>(Object.entries(auth.authorize))
  const routed = Object.values(contract['~contract'].operations).filter(
    (each) => each.kind !== 'event' && each.http !== undefined,
  )
  const unused = [...rules.keys()]
    .filter((name) => !routed.some((each) => each.name === name))
    .map((name) => `authorize.${name} matches no operation with a public route`)
  const invalid = routed.flatMap((operation) => {
    const { name } = operation
    const rule = rules.get(name)
    const isFunction = typeof rule === 'function'
    if (!isFunction && rule !== 'anyone' && rule !== 'authenticated')
      return `'${name}' has a public route, so set authorize.${name} to 'anyone', 'authenticated' or a function`
    if (rule !== 'anyone' && operation.kind === 'command' && operation.http?.webhook !== undefined)
      return `'${name}' is a webhook, which its signature authenticates, so set authorize.${name} to 'anyone'`
    if (rule !== 'anyone' && auth.authenticators.length === 0)
      return `authorize.${name} needs a principal, but the service has no \`authenticate\``
    const isShared = operation.kind === 'command' && operation.idempotencyScope === 'service'
    if (isShared && operation.acceptsPrincipal === true && !isFunction)
      return `all users share the idempotency keys of '${name}', so authorize.${name} must be a function that checks the input`
    return []
  })
  return [...unused, ...invalid]
}

const ROLE_NAME = /^(?!none$)[A-Za-z_][\w-]{0,62}$/

function findSetupProblems(
  contract: Contract,
  { authenticators, tenancy }: ServiceAuth,
  subscriptions: readonly Subscription[],
): readonly string[] {
  const problems: string[] = []
  const needsPrincipal = authenticators.length > 0 || tenancy !== undefined
  if (needsPrincipal && contract['~contract'].principal === undefined)
    problems.push('`authenticate` and `tenancy` need `contract(name, operations, { principal })`')
  if (authenticators.some((each) => typeof each.start !== 'function'))
    problems.push(
      '`authenticate` takes jwt(), apiKey(), sessionCookie(), gatewayHeader() or applicationUser()',
    )
  if (
    contract['~contract'].principal === undefined &&
    subscriptions.some((each) => each.principal !== undefined)
  )
    problems.push("a subscription's `principal` needs `contract(name, operations, { principal })`")
  if (tenancy === undefined) return problems
  for (const { event, principal } of subscriptions) {
    const name = `${event.contract}.${event.name}`
    if (
      event.topic !== undefined &&
      principal === undefined &&
      tenancy.withoutTenant?.includes(name) !== true
    )
      problems.push(
        `the messages of '${name}' have no tenant. Derive one with the subscription's option \`principal\`, or add '${name}' to tenancy.withoutTenant`,
      )
  }
  if (typeof tenancy.role !== 'string' || !ROLE_NAME.test(tenancy.role))
    problems.push(`tenancy.role must match ${ROLE_NAME.source}`)
  for (const each of Object.values(contract['~contract'].operations)) {
    if (each.kind === 'command' && each.idempotencyScope === 'service' && !each.compensates)
      problems.push(
        `one tenant would receive another's stored response of '${each.name}', so with \`tenancy\` use idempotencyScope 'tenant', not 'service'`,
      )
  }
  if (subscriptions.some(({ maxBatchSize }) => maxBatchSize !== undefined))
    problems.push('a batch mixes tenants, so with `tenancy` use subscribe(), not subscribeBatch()')
  return problems
}
