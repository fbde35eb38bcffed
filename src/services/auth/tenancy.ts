/**
 * Runs a handler's statements under the service's tenant role, so that row-level security applies
 * to them.
 *
 * Each statement is sent between one that sets the role and the tenant and one that resets the
 * role, in the same round trip. Holdfast's own statements can therefore run anywhere in the
 * transaction, and no rollback to a savepoint can leave a later statement with the wrong role.
 *
 * Invariants:
 *   handlers-run-as-their-tenant: Every statement of a handler runs as the tenant role, with its principal's tenant.
 *   tenant-settings-are-transaction-local: Both settings are local to the transaction, so a pooled connection keeps
 *     neither.
 *   unsafe-tenant-role-prevents-start: A service does not start if its tenant role is exempt from row-level security,
 *     or if a cached plan could contain one tenant.
 *   tenantless-entry-points-are-declared: A statement runs without a tenant only for an entry point that is in
 *     `withoutTenant`.
 *   tenant-leaks-prevent-start: A service does not start if its tenant role has another way to other tenants' rows.
 *   leaking-migrations-roll-back: An upgrade that would open such a way is rolled back, so that the previous release
 *     can still start.
 */
import type { Database, Transaction } from '../../core/db/database.ts'
import type { SchemaCheck } from '../../core/schema/migrate.ts'
import { isRollbackToSavepoint } from '../../core/db/transaction.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { entryPointOf } from '../model/tenancy.ts'
import type { Principal } from '../../core/model/principal.ts'
import type { HandlerExecutor, RowMode, Rows } from '../../core/model/executor.ts'
import type { Service } from '../model/service.ts'
import { currentContext } from '../../core/telemetry/context.ts'
import {
  type Catalog,
  inspectTenantAccess,
  TENANT_LEAK_FIX,
  type TenantAccess,
} from './tenant-leaks.ts'
import { ENTER_TENANT_SQL, LEAVE_TENANT } from '../../core/transaction/tenant-statements.ts'
import type { ServiceContext } from '../context/service-context.ts'

/** Returns the executor for application code. All of its statements must go through it. */
export function confineToTenant(
  { tenancy, workflows = [] }: Partial<Pick<Service, 'tenancy' | 'workflows'>>,
  tx: Transaction,
  principal: Principal | undefined,
): HandlerExecutor {
  if (tenancy === undefined) return tx.application
  if (principal?.tenant === undefined) {
    const entryPoint = entryPointOf(currentContext()?.operation ?? 'unknown', { workflows })
    if (tenancy.withoutTenant?.includes(entryPoint) !== true) return refuseStatements(entryPoint)
  }
  const enter = {
    text: ENTER_TENANT_SQL,
    params: [tenancy.role, principal?.tenant ?? ''],
    isPlannedOnce: true,
  }
  const confine = (text: string, params: readonly unknown[] = [], rowMode?: RowMode) => [
    // The transaction may be aborted, so nothing can be sent before a rollback.
    ...(isRollbackToSavepoint(text) ? [] : [enter]),
    { text, params, rowMode, isApplication: true },
    LEAVE_TENANT,
  ]
  return {
    '~schema': tx.schema,
    defer: (text, params) => tx.deferAll(confine(text, params)),
    query: <Row>(text: string, params?: readonly unknown[], rowMode?: RowMode) => {
      const result = tx
        .queryAll(confine(text, params, rowMode))
        // The caller wrote the statement and specifies its row type.
        .then((results) => results.at(-2) as Rows<Row>)
      // The commit reports a failed statement that was not awaited.
      result.catch(() => undefined)
      return result
    },
  }
}

/**
 * Throws synchronously, so that a statement that is not awaited also fails its handler
 * (tenantless-entry-points-are-declared).
 */
function refuseStatements(entryPoint: string): HandlerExecutor {
  const refuse = (): never => {
    throw new HoldfastError('HF_HANDLER_FAILED', {
      detail: `'${entryPoint}' ran a statement without a tenant, which would match no rows`,
      fix: `Start the work on behalf of a principal that has a tenant. If it needs no tenant's rows, add '${entryPoint}' to tenancy.withoutTenant.`,
    })
  }
  return { query: refuse, defer: refuse }
}

/**
 * Selects the IMMUTABLE functions that read the tenant, or that a policy calls and that may do so
 * through another function. PostgreSQL calls them once, when it plans a prepared statement.
 */
const FROZEN_FUNCTIONS = `
  select f.oid from pg_proc f, coalesce(pg_get_function_sqlbody(f.oid), prosrc) as body
  where provolatile = 'i' and f.oid >= 16384 and (
    body ~* 'holdfast[.]tenant' and has_schema_privilege(r.oid, pronamespace, 'usage')
    or (body ~* 'current_setting' or pronargs = 0 and body ~ '\\w[(]') and exists (
      select from pg_depend join pg_policy p on p.oid = objid join pg_class c on c.oid = polrelid
      where classid = 'pg_policy'::regclass and refclassid = 'pg_proc'::regclass and refobjid = f.oid
        and has_schema_privilege(r.oid, relnamespace, 'usage')))`

const INSPECT_ROLE = `
  select rolsuper or rolbypassrls as "isExempt", pg_has_role(r.oid, 'member') as "isGranted",
    (select min(c.oid::regclass::text) from pg_class c
     where c.relrowsecurity and not c.relforcerowsecurity and pg_has_role(r.oid, c.relowner, 'usage')) as owned,
    (select min(c.oid::regclass::text) from pg_class c join pg_policy p on p.polrelid = c.oid
     where not c.relrowsecurity and has_schema_privilege(r.oid, c.relnamespace, 'usage')) as disabled,
    (select min(oid::regprocedure::text) from (${FROZEN_FUNCTIONS}) as each) as frozen
  from pg_roles r where rolname = $1`

interface RoleRow {
  readonly isExempt: boolean
  readonly isGranted: boolean
  readonly owned: string | null
  readonly disabled: string | null
  readonly frozen: string | null
}

/** The result of `inspectTenancy`. */
export interface TenancyReport extends TenantAccess {
  /** Why the service cannot start with this role (unsafe-tenant-role-prevents-start). */
  readonly problem: string | undefined
}

/** How to correct the `problem` of a `TenancyReport`. */
export const TENANT_ROLE_FIX =
  'Set up the role and the policies in a migration, as docs/services/multi-tenancy.md describes.'

/** An error names this many leaks, because a log line has a limited length. */
const LEAKS_NAMED_MAX = 10

/** Checks the tenant role, and everything that it can use. @throws HF_DB_* (effect none) */
export async function inspectTenancy(catalog: Catalog, role: string): Promise<TenancyReport> {
  const [row] = (await catalog.query<RoleRow>(INSPECT_ROLE, [role])).rows
  const problem = describeRoleProblem(row)
  if (row === undefined || row.isExempt) return { problem, leaks: [], shared: [] }
  return { problem, ...(await inspectTenantAccess(catalog, role)) }
}

/**
 * Checks that row-level security applies to the tenant role (unsafe-tenant-role-prevents-start), and that the role has
 * no other way to the rows of all tenants (tenant-leaks-prevent-start).
 *
 * @throws HF_CONFIG_INVALID
 */
export async function verifyTenancy({ name, tenancy }: Service, database: Database): Promise<void> {
  if (tenancy === undefined) return
  const refusal = toRefusal(name, tenancy.role, await inspectTenancy(database, tenancy.role))
  if (refusal !== undefined) throw refusal
}

/**
 * Returns the check with which a service's migrations commit (leaking-migrations-roll-back). It judges only the schema,
 * because another user can run the migrations, and a later file can create the role.
 */
export function schemaCheckOf({ name, tenancy }: Service): SchemaCheck | undefined {
  if (tenancy === undefined) return undefined
  return async (tx) => {
    const [row] = (await tx.query<RoleRow>(INSPECT_ROLE, [tenancy.role])).rows
    if (row === undefined || row.isExempt) return undefined
    const { leaks } = await inspectTenantAccess(tx, tenancy.role)
    return toRefusal(name, tenancy.role, { problem: describeSchemaProblem(row), leaks })
  }
}

function toRefusal(
  service: string,
  role: string,
  { problem, leaks }: Pick<TenancyReport, 'problem' | 'leaks'>,
): HoldfastError | undefined {
  const subject = `service '${service}': the tenant role '${role}'`
  const named = leaks.slice(0, LEAKS_NAMED_MAX)
  if (named.length < leaks.length)
    named.push(`and ${leaks.length - named.length} more, which \`holdfast doctor\` lists`)
  if (problem !== undefined) {
    const detail = [`${subject} ${problem}`, ...named].join('; ')
    return new HoldfastError('HF_CONFIG_INVALID', { detail, fix: TENANT_ROLE_FIX })
  }
  if (leaks.length === 0) return undefined
  const detail = `${subject} can reach other tenants' rows: ${named.join('; ')}`
  return new HoldfastError('HF_CONFIG_INVALID', { detail, fix: TENANT_LEAK_FIX })
}

function describeRoleProblem(role: RoleRow | undefined): string | undefined {
  if (role === undefined) return 'does not exist'
  if (role.isExempt) return 'is a superuser or has BYPASSRLS'
  if (!role.isGranted) return "is not granted to the service's database user"
  return describeSchemaProblem(role)
}

function describeSchemaProblem(role: RoleRow): string | undefined {
  if (role.owned !== null) return `owns the table ${role.owned}, so its policies do not apply`
  if (role.frozen !== null)
    return `could get another tenant's rows from a cached plan, because ${role.frozen} is IMMUTABLE (run ALTER FUNCTION ${role.frozen} STABLE)`
  if (role.disabled === null) return undefined
  return `is not restricted on ${role.disabled}, which has a policy but does not enable row-level security`
}

/** Returns a context whose statements see all tenants, for the lookups that find out whose request it is. */
export function acrossTenants(context: ServiceContext): ServiceContext {
  return {
    ...context,
    hooks: (context.hooks ?? []).filter(({ confinesToTenant }) => confinesToTenant !== true),
  }
}
