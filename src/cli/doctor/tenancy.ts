/**
 * The check of `holdfast doctor` for a service that declares `tenancy`.
 */
import type { Database } from '../../core/db/database.ts'
import { inspectTenancy, TENANT_ROLE_FIX } from '../../services/auth/tenancy.ts'
import { TENANT_LEAK_FIX } from '../../services/auth/tenant-leaks.ts'
import { fail, pass, type Verdict } from './check.ts'

/** Fails if the tenant role is unusable, or can reach the rows of other tenants. */
export async function checkTenancy(database: Database, role: string): Promise<Verdict> {
  const { problem, leaks, shared } = await inspectTenancy(database, role)
  const subject = `the tenant role '${role}'`
  if (problem !== undefined)
    return fail([`${subject} ${problem}`, ...leaks].join('; '), TENANT_ROLE_FIX)
  if (leaks.length > 0)
    return fail(`${subject} can reach other tenants' rows: ${leaks.join('; ')}`, TENANT_LEAK_FIX)
  const tables = shared.length === 0 ? '' : `. All tenants share: ${shared.join(', ')}`
  return pass(`row-level security restricts '${role}'${tables}`)
}
