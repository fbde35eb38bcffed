/**
 * The executor through which the application's code runs statements in one of Holdfast's transactions.
 */
import type { Transaction } from '../db/index.ts'
import type { Principal, Service, HandlerExecutor } from '../model/index.ts'
import { confineToTenant } from './auth/index.ts'
import type { Access, ServiceContext } from './context/index.ts'

type Scope = Pick<ServiceContext, 'hooks'> & {
  readonly service: Partial<Pick<Service, 'tenancy' | 'workflows'>>
}

/** Returns an executor that is confined to the principal's tenant and guarded by the features. */
export function openExecutor(
  { service, hooks = [] }: Scope,
  tx: Transaction,
  principal: Principal | undefined,
  access: Access,
): HandlerExecutor {
  return hooks.reduce(
    (inner, each) => each.guardExecutor?.(inner, tx, access) ?? inner,
    confineToTenant(service, tx, principal),
  )
}
