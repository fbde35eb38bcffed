/**
 * The directory that Holdfast keeps for itself in a project, such as `.holdfast`, and its folders.
 *
 * Invariant O1: a new directory is left out of repositories; one that was there before keeps what it had,
 * because it may hold the user's own files.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Makes a folder in the directory, if it is not there, and gives its path. @throws what the file system throws */
export function ownFolder(directory: string, name: string): string {
  const folder = join(directory, name)
  const isNew = !existsSync(directory)
  mkdirSync(folder, { recursive: true })
  if (isNew) writeFileSync(join(directory, '.gitignore'), '*\n')
  return folder
}
