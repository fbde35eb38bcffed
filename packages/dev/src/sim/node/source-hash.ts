/**
 * Computes an eight-character hash of the simulated sources, because a repro token is valid only
 * for the same code.
 *
 * The files on disk are hashed. A git revision would not be enough, because simulations usually run
 * on uncommitted changes.
 *
 * Invariants:
 *   source-hash-ignores-location: Two folders with the same file names and contents have the same hash, wherever they
 *     are.
 *   only-source-is-hashed: Packages, hidden files, unreadable files and files that are not source code are ignored. At
 *     most `FILES_MAX` files are hashed.
 */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'

const SOURCE = /\.(?:[cm]?[jt]s|sql|json)$/
const FILES_MAX = 5_000

/** Returns the hash of the source files in a folder and its subfolders. */
export async function hashSources(folder: string): Promise<string> {
  const hash = createHash('sha256')
  for (const name of (await listSources(folder, '')).slice(0, FILES_MAX)) {
    // Read the files in name order, so that the hash is stable.
    const source = tryRead(join(folder, name))
    if (source !== undefined) hash.update(`${name} ${source.length}\n${source}`)
  }
  return hash.digest('hex').slice(0, 8)
}

/** Every worker hashes Holdfast's own sources when it starts. Asynchronous reads would add a second to that. */
function tryRead(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined
  }
}

async function listSources(folder: string, subfolder: string): Promise<readonly string[]> {
  const entries = await readdir(join(folder, subfolder), { withFileTypes: true }).catch(() => [])
  const found = entries
    .filter(({ name }) => !name.startsWith('.') && name !== 'node_modules')
    .map(async (entry) => {
      const name = subfolder === '' ? entry.name : `${subfolder}/${entry.name}`
      if (entry.isDirectory()) return listSources(folder, name)
      return entry.isFile() && SOURCE.test(name) ? [name] : []
    })
  return (await Promise.all(found)).flat().toSorted()
}
