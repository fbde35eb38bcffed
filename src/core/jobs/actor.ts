/**
 * Decides for whom a call starts or changes work: the current principal, or a tenant that the caller names.
 */
import type { StoredValues } from '../runtime/background/stored-values.ts'
import type { Actor } from '../telemetry/context.ts'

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
