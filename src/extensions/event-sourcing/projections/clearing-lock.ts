/**
 * The advisory lock that keeps a version from being cleared while a handler's transaction uses it.
 * Shared row locks would not do, because a steady stream of them starves an exclusive request.
 */
import type { Statement } from '../../../core/db/connection.ts'
import type { ProjectionId } from '../declarations/projection.ts'

const KEY = `hashtext('hf.projection:' || $1::text), $2::int`

/** Returns the statement that takes the lock in shared mode. */
export function preventClearing({ name, version }: ProjectionId): Statement {
  return { text: `select pg_advisory_xact_lock_shared(${KEY})`, params: [name, version] }
}

/** Returns the statement that waits for all holders of the lock. */
export function lockForClearing({ name, version }: ProjectionId): Statement {
  return { text: `select pg_advisory_xact_lock(${KEY})`, params: [name, version] }
}
