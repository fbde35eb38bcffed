/**
 * Explains a timeout on a server that has synchronous standbys. They hold up every commit, also
 * those of a service that declares no quorum, which sees nothing but the timeout.
 */
import type { Code } from '../base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { Database } from './database.ts'
import { INSPECT_QUORUM, type QuorumStatus } from './quorum-sql.ts'

/** A commit that waits keeps its locks, so other transactions time out on those. */
const SYMPTOMS: readonly Code[] = ['HF_DB_TIMEOUT', 'HF_DB_LOCK_TIMEOUT', 'HF_DB_COMMIT_UNKNOWN']

const INSPECT_MS_MAX = 5_000

/** Returns `error`, with a hint in its fix if a missing standby can be the cause. Never rejects. */
export async function explainStandbyWait(database: Database, error: unknown): Promise<unknown> {
  if (database.isServer !== true || !isHoldfastError(error) || !SYMPTOMS.includes(error.code))
    return error
  const status = await database
    .transaction({ timeoutMs: INSPECT_MS_MAX, readOnly: true }, (tx) =>
      tx.query<QuorumStatus>(INSPECT_QUORUM),
    )
    // The original error is the one to report.
    .catch(() => undefined)
  if (status?.rows[0]?.isConfigured !== true) return error
  const { code, detail, effect, data, fix } = error
  return new HoldfastError(code, {
    detail,
    effect,
    data,
    fix: `The server has synchronous_standby_names set, so every commit waits for a standby. Check the standbys with \`holdfast doctor\`. If they are healthy: ${fix}`,
    cause: error,
  })
}
