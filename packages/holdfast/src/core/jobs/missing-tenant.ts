/**
 * Refuses a call that names no tenant, and that has found nothing only because the work belongs to one.
 *
 * Such a call can mean the work without a tenant, or it can have forgotten the tenant. `tenant: null` says the former.
 * The check runs only after a miss, so a call that finds its work pays nothing for it.
 */
import type { HoldfastError } from '../base/errors/error.ts'
import type { TenantOption } from '../model/jobs/work-filter.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { currentContext } from '../telemetry/context.ts'
import type { Call } from './filter.ts'
import { findPage } from './search.ts'
import type { Selection } from './selection.ts'

/** Returns the error for a call about `subject`, such as `the schedule`, which exists only under a tenant. */
export function missingTenantError(values: StoredValues, subject: string): HoldfastError {
  return values.invalidValue(`the call has no tenant, but ${subject} belongs to one`, {
    fix: 'Pass the `tenant` of the work. If you mean only the work without a tenant, pass `tenant: null`.',
  })
}

/** True in a request to a service. It can be anonymous, and must not learn which IDs the tenants have. */
export function isInRequest(): boolean {
  const context = currentContext()
  return context !== undefined && context.background === undefined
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
  if (!namesWork || selection.tenant !== '' || tenant === null) return
  if (store.isConfined === true || isInRequest()) return
  const { items } = await findPage<{ readonly tenant: string }>(
    store.executor,
    { ...selection, tenant: undefined },
    { columns: () => 'tenant', limit: 1 },
  )
  // Work without a tenant may have appeared since the miss.
  if (items[0]?.tenant)
    throw missingTenantError(values, `the ${selection.kind.isRun ? 'run' : 'job'}`)
}
