/**
 * The client's `eraseTenant`. It is loaded on its first use.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { addErasures, eraseTenant } from '../operate/erasure/tenant.ts'
import { jobValues } from '../jobs/values.ts'
import type { TenantErasure } from '../model/jobs/work-filter.ts'
import { type Application, sharesTables } from '../runtime/work.ts'
import { currentContext } from '../telemetry/context.ts'
import type { Run, Subject } from './client-backend.ts'
import { producerOf } from './client-stores.ts'

/** How one call reaches the tables. */
export interface ErasureAccess {
  readonly application: Application | undefined
  readonly run: Run
  /** The transaction of the application, if the call has one. */
  readonly transaction?: { readonly principal?: object | undefined }
}

const COMMAND = 'Run `holdfast tenants erase`'

/** Erases a tenant in each set of tables. @throws HF_USAGE, HF_JOB_INVALID (effect none); HF_DB_* */
export async function eraseTenantWith(
  access: ErasureAccess,
  tenant: string,
): Promise<TenantErasure> {
  jobValues.checkIdentifier(tenant, 'the tenant')
  assertMayErase(access, tenant)
  const parts: TenantErasure[] = []
  for (const subject of listSubjects(access))
    parts.push(
      await access.run(subject, (tx) =>
        eraseTenant(producerOf(tx, subject), tenant, { actor: 'application' }),
      ),
    )
  return addErasures(parts)
}

function assertMayErase({ transaction }: ErasureAccess, tenant: string): void {
  const context = currentContext()
  const principal = transaction?.principal ?? context?.principal
  if (principal !== undefined && Reflect.get(principal, 'tenant') !== tenant)
    throw new HoldfastError('HF_USAGE', {
      detail: 'code that acts for a principal cannot erase another tenant',
      fix: 'Call `eraseTenant` without a principal.',
    })
  if (context?.workRow?.tenant === tenant)
    throw new HoldfastError('HF_USAGE', {
      detail:
        'a job or a run cannot erase its own tenant, because that would end it before it commits',
      fix: 'Start it without a tenant, and pass the tenant in its input.',
    })
}

/** Returns one subject for each set of tables. */
function listSubjects({ application, transaction }: ErasureAccess): readonly Subject[] {
  const works = application?.works ?? []
  if (works.some(({ db }) => db.sharding !== undefined))
    throw new HoldfastError('HF_USAGE', {
      detail: 'the client cannot erase a tenant in a sharded service',
      fix: `${COMMAND}, which reaches every shard.`,
    })
  if (works.length <= 1)
    return [{ service: works.every(sharesTables) ? undefined : works[0]?.name }]
  if (transaction === undefined) return works.map(({ name }) => ({ service: name }))
  throw new HoldfastError('HF_USAGE', {
    detail: 'one transaction cannot erase a tenant in several services',
    fix: `${COMMAND}, or call \`eraseTenant\` on the client itself.`,
  })
}
