/**
 * The check of `holdfast doctor` for a database that has workflows.
 */
import { isHoldfastError } from '../../base/errors/index.ts'
import type { Database } from '../../db/index.ts'
import { checkRelease } from '../../features/workflows/index.ts'
import type { Service } from '../../model/index.ts'
import { type CheckResult, fromError, pass, runCheck } from './check.ts'

const HAS_TABLES = `select where to_regclass('hf.workflow_release') is not null`

/** Fails if this release would refuse to start. A database without the tables of workflows has no result. */
export async function checkWorkflows(
  database: Database,
  service: Service,
): Promise<readonly CheckResult[]> {
  let hasTables = true
  const result = await runCheck('workflows', service.name, async () => {
    try {
      hasTables = (await database.query(HAS_TABLES)).rows.length > 0
      if (hasTables) await checkRelease(database, service)
      return pass('the unfinished runs do not keep this release from starting')
    } catch (error) {
      return fromError(
        error,
        isHoldfastError(error, 'HF_WORKFLOW_RELEASE_REFUSED') ? 'fail' : 'unknown',
      )
    }
  })
  return hasTables ? [result] : []
}
