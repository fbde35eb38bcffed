/**
 * Refuses a call that names no tenant, and that has found nothing only because of its default tenant.
 *
 * Such a call can mean the work without a tenant, or it can have forgotten the tenant. `tenant: null` says the former.
 * The reverse holds in a tenant's job or run, where a call inherits that tenant and can mean the work without one.
 * The check runs only after a miss, so a call that finds its work pays nothing for it.
 */
import type { TenantOption } from '../../model/jobs/work-filter.ts'
import type { Call } from './filter.ts'
import { findPage } from './search.ts'
import type { Selection } from './selection.ts'
import { inheritedTenantError, isInRequest, missingTenantError } from '../../jobs/actor.ts'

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
