/**
 * The operator action that erases a tenant.
 */
import type { TenantErasure } from '../../model/jobs/work-filter.ts'
import { frameworkExecutor } from '../../db/framework-schema.ts'
import { type AdminOperations, change, onEachDatabase } from '../../operate/operation.ts'
import { jobValues } from '../../jobs/values.ts'
import { addErasures, eraseTenant } from './tenant.ts'

/** The result of each of these operations, by its name. */
export interface TenantResults {
  'tenants.erase': TenantErasure
}

const TIMEOUT = { timeoutMs: 600_000 }

/** Each database has its own transaction. After an error, repeating the action erases the rest. */
export const TENANT_OPERATIONS: AdminOperations<TenantResults> = {
  'tenants.erase': change(['tenant'], async (call) => {
    const tenant = jobValues.checkIdentifier(call.parameters.text('tenant'), 'the tenant')
    const parts = await onEachDatabase(call, (database) =>
      database.transaction(TIMEOUT, (tx) =>
        eraseTenant(frameworkExecutor(tx), tenant, call.operator),
      ),
    )
    return addErasures(parts)
  }),
}
