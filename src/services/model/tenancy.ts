/**
 * The `tenancy` option of a service: its tenant role, and what happens to work that no user started.
 *
 * Row-level security hides every row from a statement without a tenant, so an `update` succeeds and
 * changes nothing. A service must therefore state which of its entry points may run that way.
 *
 * Invariants:
 *   anonymous-entry-points-are-listed: Each webhook derives a principal or is listed in `withoutTenant`. Each other
 *     `'anyone'` route, schedule and leader is listed. Other entry points usually have a tenant, so they are checked
 *     when they run (tenantless-entry-points-are-declared in `services/auth/tenancy.ts`).
 */
import type { Contract, HandlerInput } from '../../calls/model/contract.ts'
import type { SqlExecutor } from '../../core/model/executor.ts'
import type { PrincipalOf } from '../../core/model/principal.ts'

/** The context in which the principal of a webhook is derived. */
export interface WebhookPrincipalContext<Input> {
  /**
   * The input, after the signature was verified and the schema parsed it. Fields from the path, a
   * header or a cookie are not signed, so do not take the tenant from them.
   */
  readonly input: Input
  /**
   * Reads the rows of all tenants, as the service's own database user. Each statement runs in its
   * own read-only transaction.
   */
  readonly db: SqlExecutor
}

/** Confines every statement of a service's handlers to the principal's tenant. */
export interface Tenancy<C extends Contract = Contract> {
  /** The PostgreSQL role that the statements run as. Row-level security must apply to it. */
  readonly role: string
  /**
   * Returns the principal that a webhook acts for, by the name of its command. The principal must
   * have a `tenant` and match the contract's schema. Otherwise the request fails with
   * HF_HANDLER_FAILED (effect none) and takes no key, so the sender can deliver it again. It may be
   * `undefined` only if the webhook is also listed in `withoutTenant`.
   *
   * @defaultValue none
   * @example
   * const paid = command({ input: z.object({ account: z.string() }) })
   * const principal = z.object({ id: z.string(), tenant: z.string() })
   * const billing = contract('billing', { paid }, { principal })
   * const tenancy: Tenancy<typeof billing> = {
   *   role: 'app',
   *   webhooks: { paid: ({ input }) => ({ id: 'stripe', tenant: input.account }) },
   * }
   */
  readonly webhooks?: {
    readonly [K in keyof C & string]?: (
      context: WebhookPrincipalContext<HandlerInput<C[K]>>,
    ) => PrincipalOf<C> | undefined | Promise<PrincipalOf<C> | undefined>
  }
  /**
   * The entry points that may run statements without a tenant, and then see no tenant's rows: a
   * command or query (`'signUp'`), a subscription (`'billing.invoiced'`), `'schedule:NAME'`,
   * `'leader:NAME'`, `'job:NAME'` or `'workflow:NAME'`. Anywhere else, such a statement throws HF_HANDLER_FAILED.
   * They can append only to the streams that are listed as `'stream:NAME'`.
   *
   * @defaultValue none
   */
  readonly withoutTenant?: readonly string[]
}

/** The `tenancy` of a declared service, without the types of its contract. */
export interface ServiceTenancy extends Pick<Tenancy, 'role' | 'withoutTenant'> {
  readonly webhooks?: object
}

/** What `withoutTenant` can name, apart from the operations of the contract. */
export interface BackgroundWork {
  readonly subscriptions?: readonly {
    readonly event: { readonly contract: string; readonly name: string }
  }[]
  readonly schedules?: readonly { readonly name: string }[]
  readonly leaders?: readonly { readonly name: string }[]
  readonly streams?: readonly { readonly name: string }[]
  readonly jobs?: readonly { readonly name: string }[]
  readonly workflows?: readonly { readonly name: string }[]
}

/** Converts an operation's name in logs, such as `notes@sweep`, to its name in `withoutTenant`. */
export function entryPointOf(operation: string, { workflows = [] }: BackgroundWork): string {
  const [, separator, name = operation] = /^[^.<@:#]+([.<@:#])(.+)/s.exec(operation) ?? []
  if (separator === '@') return `schedule:${name}`
  if (separator === '#') return `job:${name}`
  if (separator !== ':') return name
  // A step follows its workflow after a slash, and both names can contain slashes.
  const workflow = workflows.find((each) => `${name}/`.startsWith(`${each.name}/`))
  return `workflow:${workflow?.name ?? name}`
}

/** Checks that the service states what its work without a user does (anonymous-entry-points-are-listed). */
export function findTenantProblems(
  contract: Contract,
  { webhooks = {}, withoutTenant = [] }: ServiceTenancy,
  authorize: Readonly<Record<string, unknown>>,
  {
    subscriptions = [],
    schedules = [],
    leaders = [],
    workflows = [],
    jobs = [],
    streams = [],
  }: BackgroundWork,
): readonly string[] {
  const list: unknown = withoutTenant
  if (!Array.isArray(list)) return ['tenancy.withoutTenant must be an array of names']
  const operations = Object.values(contract['~contract'].operations).filter(
    (each) => each.kind !== 'event',
  )
  const hooks = operations.filter(({ http }) => http?.webhook !== undefined).map(({ name }) => name)
  const recurring = [
    ...schedules.map(({ name }) => `schedule:${name}`),
    ...leaders.map(({ name }) => `leader:${name}`),
  ]
  const known = [
    ...operations.map(({ name }) => name),
    ...subscriptions.map(({ event }) => `${event.contract}.${event.name}`),
    ...recurring,
    ...jobs.map(({ name }) => `job:${name}`),
    ...workflows.map(({ name }) => `workflow:${name}`),
    ...streams.map(({ name }) => `stream:${name}`),
  ]
  const derived = new Map<string, unknown>(Object.entries(webhooks))
  const isUnlisted = (name: string): boolean => !withoutTenant.includes(name)
  return [
    ...[...derived]
      .filter(([name, derive]) => !hooks.includes(name) || typeof derive !== 'function')
      .map(([name]) => `tenancy.webhooks.${name} must be a function, and must name a webhook`),
    ...withoutTenant
      .filter((name) => !known.includes(name))
      .map((name) => `tenancy.withoutTenant has '${name}', which is none of: ${known.join(', ')}`),
    ...hooks
      .filter((name) => !derived.has(name) && isUnlisted(name))
      .map(
        (name) =>
          `the webhook '${name}' has no tenant, so its statements would match no rows. Derive one from the payload with \`tenancy.webhooks: { ${name}: ({ input }) => ({ id, tenant }) }\`, or add '${name}' to tenancy.withoutTenant`,
      ),
    ...Object.keys(authorize)
      .filter((name) => authorize[name] === 'anyone' && !hooks.includes(name) && isUnlisted(name))
      .map(
        (name) =>
          `an anonymous request to '${name}' has no tenant, so its statements would match no rows. Set authorize.${name} to 'authenticated', or add '${name}' to tenancy.withoutTenant`,
      ),
    ...workflows.flatMap(({ name: outer }) =>
      workflows
        .filter(({ name }) => name.startsWith(`${outer}/`))
        .filter(({ name }) => isUnlisted(`workflow:${name}`) !== isUnlisted(`workflow:${outer}`))
        .map(
          ({ name }) =>
            `tenancy.withoutTenant cannot tell the workflow '${name}' from a step of '${outer}'. Rename one of them`,
        ),
    ),
    ...recurring
      .filter(isUnlisted)
      .map(
        (name) =>
          `'${name}' has no tenant, so its statements would match no rows. Add '${name}' to tenancy.withoutTenant, and reach the tenants as "Work across tenants" in docs/services/multi-tenancy.md describes`,
      ),
  ]
}
