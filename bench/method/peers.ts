/** Installs and loads the libraries in `bench/peers`. They are a separate npm project to keep `npm ci` small. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { PEERS_DIR } from './paths.ts'

/** Runs `npm ci` for the peers, unless they were already installed from the current lock file. */
export function installPeers(): void {
  const lock = readFileSync(join(PEERS_DIR, 'package-lock.json'), 'utf8')
  const installedLock = join(PEERS_DIR, 'node_modules', '.installed-lock.json')
  if (existsSync(installedLock) && readFileSync(installedLock, 'utf8') === lock) return
  console.error('installing the libraries in bench/peers')
  execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], {
    cwd: PEERS_DIR,
    stdio: ['ignore', process.stderr, process.stderr],
  })
  writeFileSync(installedLock, lock)
}

/** Returns the function `group[name]` of a module in `bench/peers`. The caller supplies its type. */
export async function loadPeer<Factory>(
  file: string,
  group: string,
  name: string,
): Promise<Factory> {
  const module: Record<string, Record<string, Factory>> = await import(
    pathToFileURL(join(PEERS_DIR, file)).href
  )
  const factory = module[group]?.[name]
  if (factory === undefined) throw new Error(`bench/peers/${file} has no ${group}['${name}'].`)
  return factory
}
