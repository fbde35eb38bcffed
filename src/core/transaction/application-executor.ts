/**
 * The executor through which the application's code runs statements in one of Holdfast's transactions.
 */
import type { Transaction } from '../db/database.ts'
import type { Principal } from '../model/principal.ts'
import type { HandlerExecutor } from '../model/executor.ts'
import type { Access } from '../runtime/handler-hooks.ts'
import type { Runtime } from '../runtime/runtime.ts'

/** Returns an executor that the hooks have guarded, for example to confine it to the principal's tenant. */
export function openExecutor(
  { hooks = [] }: Pick<Runtime, 'hooks'>,
  tx: Transaction,
  principal: Principal | undefined,
  access: Access,
): HandlerExecutor {
  return hooks.reduce<HandlerExecutor>(
    (inner, each) => each.guardExecutor?.(inner, tx, access, principal) ?? inner,
    tx.application,
  )
}
