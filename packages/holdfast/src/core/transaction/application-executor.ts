/**
 * The executor through which the application's code runs statements in one of Holdfast's transactions.
 */
import type { Transaction } from '../db/database.ts'
import type { Principal } from '../model/principal.ts'
import type { Service } from '../../services/model/service.ts'
import type { HandlerExecutor } from '../model/executor.ts'
import { confineToTenant } from '../../services/auth/tenancy.ts'
import type { Access } from '../runtime/handler-hooks.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'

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
