/**
 * Lets operators and the application pause or limit the name of a job or a workflow.
 */
import { uuid } from '../../base/world/random.ts'
import type { World } from '../../base/world/world.ts'
import type { Executor } from '../../db/connection.ts'
import { setLastingOverride } from './operations.ts'
import { assertKnownOptions } from '../../model/options.ts'
import type { Job } from '../../model/jobs/job.ts'
import type { OverrideOptions, WorkOverride } from '../../model/jobs/work-filter.ts'
import { WORKER } from '../../model/worker-name.ts'
import { type Call, readTenant } from '../search/filter.ts'
import { withJsonRows } from '../../jobs/store.ts'
import { overrideTargetOf } from './targets.ts'

/** Sets or clears the override of the application. @throws HF_USAGE (effect none) */
export async function overrideWork(
  call: Pick<Call, 'store' | 'values'> & {
    readonly world: Pick<World, 'clock' | 'random'>
    /** The service that runs the job, if the client knows it. */
    readonly service: string | undefined
  },
  job: Job,
  given: WorkOverride | null,
  options: OverrideOptions,
): Promise<void> {
  const { store, values, world } = call
  assertKnownOptions('override', options, ['tenant', 'reason'])
  const tenant = readTenant(call, options)
  if (tenant === '')
    throw values.invalidValue('`override` has no tenant here', {
      fix: 'Name a tenant. To override all tenants, leave `tenant` out, in code that runs for no tenant or user.',
    })
  const reason = values.checkIdentifier(options.reason ?? 'Set from code', '`reason`')
  await store.transact(async (tx) => {
    const executor = withJsonRows(tx.executor)
    const target = overrideTargetOf(await findService(executor, job, call.service), job)
    const operator = {
      actor: 'the application',
      reason,
      entryId: uuid(world.random, world.clock.wallMs()),
    }
    await setLastingOverride(executor, target, { tenant: tenant ?? '', given }, operator)
  })
}

/** Returns the service that has these tables, with which the target of an override begins. */
export async function findService(
  executor: Executor,
  job: Job,
  known: string | undefined,
): Promise<string> {
  return job.service ?? known ?? (await readOwner(executor)) ?? WORKER
}

/** The test kit's database has no table of owners. */
async function readOwner(executor: Executor): Promise<string | undefined> {
  const found = await executor.query(`select 1 as found where to_regclass('hf.owner') is not null`)
  if (found.rows.length === 0) return undefined
  return (await executor.query<{ service: string }>('select service from hf.owner')).rows[0]
    ?.service
}
