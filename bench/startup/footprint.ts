/** Measures the disk space of installed packages, including their transitive dependencies. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The number and total size of installed packages. */
export interface Footprint {
  readonly packages: number
  readonly bytes: number
}

/** Measures the named packages and their dependencies, as Node resolves them from `root`. */
export function measureFootprint(root: string, names: readonly string[]): Footprint {
  const visited = new Set<string>()
  const pending = names.map((name) => resolvePackage(name, root))
  for (let folder = pending.pop(); folder !== undefined; folder = pending.pop()) {
    if (visited.has(folder)) continue
    visited.add(folder)
    const from = folder
    pending.push(...listDependencies(folder).map((name) => resolvePackage(name, from)))
  }
  const bytes = [...visited].reduce((sum, folder) => sum + packageBytes(folder), 0)
  return { packages: visited.size, bytes }
}

/** Returns the size of a package in bytes, excluding nested packages. */
export function packageBytes(folder: string): number {
  return readdirSync(folder, { withFileTypes: true }).reduce((sum, entry) => {
    if (entry.name === 'node_modules') return sum
    const path = join(folder, entry.name)
    return sum + (entry.isDirectory() ? packageBytes(path) : statSync(path).size)
  }, 0)
}

/** Returns the names of the required dependencies of a package. */
export function listDependencies(folder: string): readonly string[] {
  const manifest: unknown = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const dependencies: unknown = Reflect.get(Object(manifest), 'dependencies')
  return Object.keys(Object(dependencies))
}

/** Returns the directory of a package, as Node resolves it from `from`. */
export function resolvePackage(name: string, from: string): string {
  for (let parent = from; ; parent = dirname(parent)) {
    const folder = join(parent, 'node_modules', name)
    if (existsSync(join(folder, 'package.json'))) return folder
    if (parent === dirname(parent)) throw new Error(`${name} is not installed for ${from}`)
  }
}
