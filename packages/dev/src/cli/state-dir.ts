/**
 * Creates Holdfast's state directory in a project, such as `.holdfast`, and its subfolders.
 *
 * Invariant:
 *   new-state-directory-is-ignored: A new directory gets a `.gitignore` that ignores everything. An existing directory
 *     is left as it is, because it may contain the user's own files.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Creates a subfolder of the state directory if it is missing, and returns its path. File system
 * errors are thrown as they are.
 */
export function ensureStateFolder(directory: string, name: string): string {
  const folder = join(directory, name)
  const isNew = !existsSync(directory)
  mkdirSync(folder, { recursive: true })
  if (isNew) writeFileSync(join(directory, '.gitignore'), '*\n')
  return folder
}
