/**
 * Decides for whom a call starts or changes work: the current principal, or a tenant that the caller names.
 * It also has the errors for a call that reaches the work of another tenant or user.
 */
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { type Actor, currentContext } from '../telemetry/context.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { TenantOption } from '../model/jobs/work-filter.ts'

interface Access {
  readonly principal: Actor | undefined
  readonly place?: unknown
}

/**
 * Applies the option `tenant`. Code that acts for a principal cannot leave that principal's tenant.
 *
 * @throws the error of `values` (effect none)
 */
export function forTenant<A extends Access>(
  access: A,
  tenant: string | null | undefined,
  values: StoredValues,
): A {
  if (tenant === undefined || tenant === (access.principal?.tenant ?? null)) return access
  if (tenant !== null) values.checkIdentifier(tenant, '`tenant`')
  if (access.principal?.id === undefined && access.place === undefined)
    return { ...access, principal: tenant === null ? undefined : { tenant } }
  throw values.invalidValue(
    access.principal?.id === undefined
      ? 'in a sharded service, only the principal can supply the tenant. Remove `tenant`'
      : '`tenant` is not the tenant of the principal for whom this code runs. Remove the option',
  )
}

/** Returns the principal to store with work. A tenant without a user is stored only in its column. */
export function storedPrincipalOf(actor: Actor | undefined): Actor | undefined {
  return actor?.id === undefined ? undefined : actor
}

/** Returns the error for a call about `subject`, such as `the schedule`, which exists only under a tenant. */
export function missingTenantError(values: StoredValues, subject: string): HoldfastError {
  return values.invalidValue(`the call has no tenant, but ${subject} belongs to one`, {
    fix: 'Pass the `tenant` of the work. If you mean only the work without a tenant, pass `tenant: null`.',
  })
}

/** Returns the error for a call that has inherited its tenant, although `subject` exists only without one. */
export function inheritedTenantError(values: StoredValues, subject: string): HoldfastError {
  return values.invalidValue(
    `the call has inherited the tenant of the current job, run or event, but ${subject} has no tenant`,
    { fix: "Pass `tenant: null`. If you mean only this tenant's work, pass its `tenant`." },
  )
}

/** True in a request to a service. It can be anonymous, and must not learn which IDs the tenants have. */
export function isInRequest(): boolean {
  const context = currentContext()
  return context !== undefined && context.background === undefined
}

/** True if a call that starts or changes work names no tenant, and could have named another than its default. */
export function omitsTenant({ principal, place }: Access, { tenant }: TenantOption): boolean {
  return (
    tenant === undefined && principal?.id === undefined && place === undefined && !isInRequest()
  )
}

/** Returns the ID of the user to whose work the current operation is confined, if it is. */
export function confiningUser(): string | undefined {
  const context = currentContext()
  return context?.isConfinedToUser === true ? context.principal?.id : undefined
}

/** Returns true if the current operation must not reach work that `starter` has started. */
export function isOfOtherUser(starter: string | null | undefined): boolean {
  const user = confiningUser()
  return user !== undefined && (starter ?? user) !== user
}

/** A change of another user's work. A handler that does not catch it responds with 403. */
export class OtherUserError extends HoldfastError {
  constructor() {
    super('HF_FORBIDDEN', {
      detail: 'the request would change a job or a run that another user has started',
      fix: "If the user may do that, check the permission and list the operation in the service's `acrossUsers`.",
    })
  }
}
