/**
 * Finds the PostgreSQL programs on this machine, and the user that may run them.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, globSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { HoldfastError, isHoldfastError } from 'holdfast/internal'

/** The folders in which packages for Debian, Red Hat and macOS put the programs, outside PATH. */
const USUAL_FOLDERS = [
  '/usr/lib/postgresql/*/bin',
  '/usr/pgsql-*/bin',
  '/{opt/homebrew,usr/local}/opt/postgresql*/bin',
  '/Applications/Postgres.app/Contents/Versions/*/bin',
]

const VERSION_MIN = 14

const OTHER_ENGINE = 'Or simulate with `--database pglite`, which needs no installation.'

/** An installation of PostgreSQL. */
export interface Programs {
  readonly folder: string
  /** For example, `18.1`. */
  readonly version: string
  /** Set if this process is root, as which PostgreSQL refuses to run. */
  readonly owner: Owner | undefined
}

/** A user of the operating system. */
export interface Owner {
  readonly uid: number
  readonly gid: number
}

/**
 * Returns the first installation on PATH, or else the newest one in the usual folders.
 *
 * @throws HF_CONFIG_INVALID (effect none) if there is none, or the platform cannot stop a process.
 */
export function findPrograms(
  path: string = process.env['PATH'] ?? '',
  usualFolders: readonly string[] = USUAL_FOLDERS,
): Programs {
  if (process.platform === 'win32') {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'simulating on PostgreSQL needs Unix signals, which Windows does not have',
      fix: `Run the command in WSL. ${OTHER_ENGINE}`,
    })
  }
  const usual = globSync([...usualFolders]).toSorted((a, b) =>
    b.localeCompare(a, 'en', { numeric: true }),
  )
  const tooOld: string[] = []
  for (const each of [...path.split(delimiter), ...usual]) {
    if (!existsSync(join(each, 'initdb'))) continue
    const folder = dirname(realpathSync(join(each, 'initdb')))
    const version = readVersion(folder)
    if (version === undefined) continue
    if (Number.parseInt(version, 10) >= VERSION_MIN) return { folder, version, owner: findOwner() }
    tooOld.push(`${folder} has version ${version}`)
  }
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `simulating on PostgreSQL needs the server programs of version ${VERSION_MIN} or later, but ${tooOld[0] ?? '`initdb` and `postgres` were not found'}`,
    fix: `Install them, for example with \`apt-get install postgresql\` or \`brew install postgresql@18\`, or add their folder to PATH. No server has to be running. ${OTHER_ENGINE}`,
  })
}

/** Returns the engine that a command uses if neither it nor the scenario names one. */
export function chooseEngine(): 'pglite' | 'postgres' {
  try {
    findPrograms()
    return 'postgres'
  } catch (error) {
    if (isHoldfastError(error)) return 'pglite'
    throw error
  }
}

/** Client packages can include `initdb` without the server. */
function readVersion(folder: string): string | undefined {
  const postgres = join(folder, 'postgres')
  if (!existsSync(postgres)) return undefined
  return /\d[\w.]*/.exec(execFileSync(postgres, ['--version'], { encoding: 'utf8' }))?.[0]
}

const readIdOfNobody = (flag: string): number =>
  Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }))

function findOwner(): Owner | undefined {
  if (process.getuid?.() !== 0) return undefined
  return { uid: readIdOfNobody('-u'), gid: readIdOfNobody('-g') }
}
