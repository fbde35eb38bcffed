/**
 * Finds the `tsconfig.json` (or `jsconfig.json`) that applies to a file of the user's project.
 */
import { dirname } from 'node:path'
import { createPathsMatcher, getTsconfig, type TsConfigJson } from 'get-tsconfig'

/** The settings that affect how a file is compiled and how its imports are resolved. */
export interface ProjectConfig {
  /** Absent if there is no configuration file. */
  readonly options: TsConfigJson.CompilerOptions | undefined
  /** Returns the paths that `paths` and `baseUrl` map a specifier to. */
  readonly matchPaths: (specifier: string) => readonly string[]
}

const NONE: ProjectConfig = { options: undefined, matchPaths: () => [] }
const configs = new Map<string, ProjectConfig>()
const parsedFiles = new Map<string, unknown>()

/** True for a file of an installed package. */
export function isInPackage(path: string): boolean {
  return /[\\/]node_modules[\\/]/.test(path)
}

/** Returns the nearest configuration. Installed packages have none. */
export function findProjectConfig(file: string): ProjectConfig {
  if (isInPackage(file)) return NONE
  const folder = dirname(file)
  return configs.getOrInsertComputed(folder, () => readConfig(folder))
}

/** False if the file is compiled by `tsc` without `esModuleInterop`. */
export function hasModuleInterop(file: string): boolean {
  const { options } = findProjectConfig(file)
  return options === undefined || options.esModuleInterop === true
}

function readConfig(folder: string): ProjectConfig {
  const found =
    getTsconfig(folder, 'tsconfig.json', parsedFiles) ??
    getTsconfig(folder, 'jsconfig.json', parsedFiles)
  if (found === null) return NONE
  return {
    options: found.config.compilerOptions ?? {},
    matchPaths: createPathsMatcher(found) ?? NONE.matchPaths,
  }
}
