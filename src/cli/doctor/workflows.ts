/**
 * The check of `holdfast doctor` for a database that has workflows.
 */
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Database } from '../../core/db/database.ts'
import { checkRelease } from '../../core/workflows/releases.ts'
import { plural } from '../format.ts'
import { type CheckResult, fail, fromError, pass, runCheck } from './check.ts'
import type { Work } from '../../core/runtime/work.ts'
import { findKeyring } from '../../core/encryption/keyring.ts'

const HAS_TABLES = `select where to_regclass('hf.workflow_start') is not null`

/** Fails if this release would refuse to start or would park runs. A database without the tables of workflows has no result. */
export async function checkWorkflows(
  database: Database,
  work: Work,
): Promise<readonly CheckResult[]> {
  let hasTables = true
  const result = await runCheck('workflows', work.name, async () => {
    try {
      hasTables = (await database.query(HAS_TABLES)).rows.length > 0
      const unfit = hasTables
        ? (await checkRelease(database, work, undefined, findKeyring({ environment: process.env })))
            .unfit
        : []
      if (unfit.length > 0)
        return fail(
          `this release can start, but would park ${plural(unfit.length, 'run')}`,
          'Run `holdfast workflows check` to see why.',
        )
      return pass('this release can continue a sample of the unfinished runs')
    } catch (error) {
      return fromError(
        error,
        isHoldfastError(error, 'HF_WORKFLOW_RELEASE_REFUSED') ? 'fail' : 'unknown',
      )
    }
  })
  return hasTables ? [result] : []
}
