/**
 * The template from which new embedded databases are unpacked. It is created once and shared by all
 * services.
 *
 * Invariants:
 *   initdb-runs-once: `initdb` runs once, however many new databases are opened concurrently in this or other
 *     processes. No caller waits longer than `TEMPLATE_MS_MAX` for it.
 *   template-matches-pglite-version: A template is used only with the PGlite version that created it.
 */
import { mkdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isHoldfastError } from '../../base/errors/error.ts'
import { nodeClock, nodeTimers } from '../../base/world/node.ts'
import { sleep } from '../../base/world/wait.ts'
import { FileLock } from './file-lock.ts'
import { createTemplate } from './engine.ts'
import { pgliteVersion } from './locate-package.ts'

/**
 * Ten times the duration of `initdb` on a slow machine. After this wait, the caller runs `initdb`
 * itself.
 */
const TEMPLATE_MS_MAX = 30_000

const POLL_MS = 25

/**
 * Returns the path of the template in `folder`, creating it if necessary, or `undefined` if it is
 * not ready in time.
 */
export async function ensureTemplate(
  folder: string,
  thread: 'own' | 'main',
): Promise<string | undefined> {
  await mkdir(folder, { recursive: true })
  const template = join(folder, `pglite-${pgliteVersion()}.template`)
  const startedMs = nodeClock.monotonicMs()
  while (nodeClock.monotonicMs() - startedMs < TEMPLATE_MS_MAX) {
    if (await exists(template)) return template
    const lock = tryAcquire(`${template}.lock`)
    if (lock === undefined) await sleep(nodeTimers, POLL_MS)
    else await createUnderLock(lock, template, thread)
  }
  return undefined
}

async function createUnderLock(
  lock: FileLock,
  template: string,
  thread: 'own' | 'main',
): Promise<void> {
  try {
    // The previous lock holder may have created it since the last check.
    if (!(await exists(template))) await createTemplate(template, thread)
  } finally {
    lock.release()
  }
}

function tryAcquire(path: string): FileLock | undefined {
  try {
    return FileLock.acquire(path)
  } catch (error) {
    if (isHoldfastError(error, 'HF_DB_IN_USE')) return undefined
    throw error
  }
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined)) !== undefined
}
