/**
 * Eight letters that say which code was simulated: a token is worth something only for the same.
 *
 * Intuition: a revision of git would say too little, for a bug is hunted before it is committed. So the
 * sources themselves are hashed, as they lie on the disk.
 *
 * Invariants:
 *   Q1. Two folders with the same sources under the same names have one print, wherever they lie.
 *   Q2. Packages, hidden folders, what is no source and what this user may not read do not count. At most
 *       `FILES_MAX` files do.
 */
import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'

const SOURCE = /\.(?:[cm]?[jt]s|sql|json)$/
const FILES_MAX = 5_000

/** The print of the sources in a folder and those below it. */
export async function printOfCode(folder: string): Promise<string> {
  const hash = createHash('sha256')
  for (const name of (await sourcesIn(folder, '')).slice(0, FILES_MAX)) {
    // One file at a time, in the order of the names: the hash is of all of them.
    // oxlint-disable-next-line no-await-in-loop
    const source = await readFile(join(folder, name), 'utf8').catch(() => undefined)
    if (source !== undefined) hash.update(`${name} ${source.length}\n${source}`)
  }
  return hash.digest('hex').slice(0, 8)
}

async function sourcesIn(folder: string, below: string): Promise<readonly string[]> {
  const entries = await readdir(join(folder, below), { withFileTypes: true }).catch(() => [])
  const found = entries
    .filter(({ name }) => !name.startsWith('.') && name !== 'node_modules')
    .map(async (entry) => {
      const name = below === '' ? entry.name : `${below}/${entry.name}`
      if (entry.isDirectory()) return sourcesIn(folder, name)
      return entry.isFile() && SOURCE.test(name) ? [name] : []
    })
  return (await Promise.all(found)).flat().toSorted()
}
