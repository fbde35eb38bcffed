/**
 * The check of `holdfast doctor` for a database that has workflows.
 */
import { isHoldfastError } from '../../base/errors/index.ts'
import type { Database, FeatureTables } from '../../db/index.ts'
import { Release } from '../../features/workflows/index.ts'
import { serviceMigrationStatus } from '../../host/index.ts'
import type { Service } from '../../model/index.ts'
import { type CheckResult, fromError, pass, runCheck } from './check.ts'

const HAS_TABLES = `select where to_regclass('hf.workflow_definition') is not null`

/** Fails if this release would refuse to start. A database without the tables of workflows has no result. */
export async function checkWorkflows(
  database: Database,
  service: Service,
  features: readonly FeatureTables[],
): Promise<readonly CheckResult[]> {
  let hasTables = true
  const result = await runCheck('workflows', service.name, async () => {
    try {
      hasTables = (await database.query(HAS_TABLES)).rows.length > 0
      // The check `migrations` reports a history that cannot be compared.
      const status = await serviceMigrationStatus(service, database, features).catch(() => ({
        newer: [],
      }))
      if (hasTables) await new Release(database, service.workflows).check(status)
      return pass('the unfinished workflows do not keep this release from starting')
    } catch (error) {
      return fromError(
        error,
        isHoldfastError(error, 'HF_WORKFLOW_RELEASE_REFUSED') ? 'fail' : 'unknown',
      )
    }
  })
  return hasTables ? [result] : []
}
