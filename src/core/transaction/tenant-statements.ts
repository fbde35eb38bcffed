/**
 * The statements that surround those of a handler in a service with `tenancy`. The connections of Citus recognize them,
 * and must not load a service for that.
 */
import type { Statement } from '../db/connection.ts'

/** Precedes each statement of the application. Its parameters are the role and the tenant. */
export const ENTER_TENANT_SQL = `select set_config('role', $1, true), set_config('holdfast.tenant', $2, true)`

/** Follows each statement of the application. */
export const LEAVE_TENANT: Statement = {
  text: 'set local role to default',
  params: [],
  isPlannedOnce: true,
}
