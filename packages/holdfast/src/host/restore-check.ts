/**
 * The startup step that repairs a restored database (`db/restore.ts`) and reports the restore.
 */
import type { ServiceContext } from '../execution/context/index.ts'
import { recoverFromRestore } from '../db/index.ts'
import { HoldfastError } from '../base/errors/index.ts'
import { reportError } from '../telemetry/index.ts'

/**
 * Checks a migrated database on a PostgreSQL server. Other databases are never restored from a dump.
 *
 * @throws HF_DB_RESTORE_INCOMPLETE (effect none)
 */
export async function checkForRestore(context: ServiceContext): Promise<void> {
  if (context.database.isServer !== true) return
  const isRestored = await recoverFromRestore(context.database)
  if (!isRestored) return
  const error = new HoldfastError('HF_DB_RESTORED', {
    detail: 'the database was restored from a dump or moved to another cluster',
    fix: 'The service continues. If the copy lacks recent commits, reconcile them as docs/operate/backup-and-restore.md describes.',
  })
  reportError(context, 'restore', error)
}
