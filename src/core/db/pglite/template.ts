/**
 * The template from which new embedded databases are unpacked: an archive of the output of `initdb`. Running `initdb`
 * in WebAssembly takes seconds, whereas unpacking takes a fraction of a second.
 *
 * It has none of Holdfast's tables, because only the application knows their schema, and whether it creates them
 * itself.
 *
 * Invariants:
 *   initdb-runs-once: `initdb` runs once, however many new databases are opened concurrently in this or other
 *     processes, if the cache is writable. No caller waits longer than `TEMPLATE_MS_MAX` for it.
 *   template-matches-pglite-version: A template is used only with the PGlite version that created it.
 */
import { isHoldfastError } from '../../base/errors/error.ts'
import { nodeClock, nodeTimers } from '../../base/world/node.ts'
import { sleep } from '../../base/world/wait.ts'
import { type DiskCache, openImageCache } from './disk-cache.ts'
import { FileLock } from './file-lock.ts'
import { importPglite, pgliteVersion } from './locate-package.ts'
import { renewSystemIdentifier } from './system-identifier.ts'

/** Uses 1 MB WAL segments instead of 16 MB, which shrinks a new database from 39 MB to 23 MB. */
const INITDB_ARGS = ['--wal-segsize=1']

/**
 * Ten times the duration of `initdb` on a slow machine. After this wait, the caller runs `initdb`
 * itself.
 */
const TEMPLATE_MS_MAX = 30_000

const POLL_MS = 25

/** Returns the archive of an empty database, which has an identity of its own. */
export async function copyTemplate(
  cache: DiskCache = openImageCache('empty'),
): Promise<Buffer<ArrayBuffer>> {
  const key = `template ${pgliteVersion()} ${INITDB_ARGS.join(' ')}`
  const archive = cache.read(key) ?? (await createOnce(cache, key))
  renewSystemIdentifier(archive)
  return archive
}

async function createOnce(cache: DiskCache, key: string): Promise<Buffer<ArrayBuffer>> {
  const lock = await waitForLock(cache, key)
  try {
    // The previous holder of the lock may have created it.
    const cached = cache.read(key)
    if (cached !== undefined) return cached
    const created = await runInitdb()
    cache.write(key, created)
    return created
  } finally {
    lock?.release()
  }
}

/** Returns `undefined` if the wait is too long or the cache is not writable. The lock only saves work. */
async function waitForLock(cache: DiskCache, key: string): Promise<FileLock | undefined> {
  const startedMs = nodeClock.monotonicMs()
  while (nodeClock.monotonicMs() - startedMs < TEMPLATE_MS_MAX) {
    try {
      return FileLock.acquire(`${cache.locate(key)}.lock`)
    } catch (error) {
      if (!isHoldfastError(error, 'HF_DB_IN_USE')) return undefined
    }
    await sleep(nodeTimers, POLL_MS)
  }
  return undefined
}

async function runInitdb(): Promise<Buffer<ArrayBuffer>> {
  const { PGlite } = await importPglite()
  await using database = await PGlite.create({ initDbStartParams: INITDB_ARGS })
  const archive = await database.dumpDataDir('none')
  return Buffer.from(await archive.arrayBuffer())
}
