/**
 * Refuses a call that names no tenant, and that has found nothing only because of its default tenant.
 *
 * Such a call can mean the work without a tenant, or it can have forgotten the tenant. `tenant: null` says the former.
 * The reverse holds in a tenant's job or run, where a call inherits that tenant and can mean the work without one.
 * The check runs only after a miss, so a call that finds its work pays nothing for it.
 */
import type { HoldfastError } from '../base/errors/error.ts'
import type { TenantOption } from '../model/jobs/work-filter.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { currentContext } from '../telemetry/context.ts'
import type { JobAccess } from './enqueue.ts'
import type { Call } from './filter.ts'
import { findPage } from './search.ts'
import type { Selection } from './selection.ts'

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
export function omitsTenant(
  { principal, place }: Pick<JobAccess, 'principal' | 'place'>,
  { tenant }: TenantOption,
): boolean {
  return (
    tenant === undefined && principal?.id === undefined && place === undefined && !isInRequest()
  )
}

/**
 * Call it when a call has matched nothing. A principal cannot name another tenant, so its call has one meaning.
 *
 * @throws the error of the call's `values` (effect none)
 */
export async function assertTenantNotMissing(
  { store, values }: Call,
  selection: Selection,
  { tenant }: TenantOption,
): Promise<void> {
  const namesWork = selection.ids !== undefined || selection.uniqueKey !== undefined
  if (!namesWork || selection.tenant === undefined || tenant !== undefined) return
  if (store.isConfined === true || isInRequest()) return
  const isInherited = selection.tenant !== ''
  const { items } = await findPage<{ readonly tenant: string }>(
    store.executor,
    { ...selection, tenant: isInherited ? '' : undefined },
    { columns: () => 'tenant', limit: 1 },
  )
  const subject = `the ${selection.kind.isRun ? 'run' : 'job'}`
  if (isInherited && items.length > 0) throw inheritedTenantError(values, subject)
  // Work without a tenant may have appeared since the miss.
  if (items[0]?.tenant) throw missingTenantError(values, subject)
}
