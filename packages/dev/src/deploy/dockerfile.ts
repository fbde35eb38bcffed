/**
 * Generates the Dockerfile of an npm project. One image runs every service and every migration, and
 * contains nothing about its environment.
 */
import { posix } from 'node:path'
import { HoldfastError } from 'holdfast/internal'
import { type GeneratedFiles, headerFor } from './generated-files.ts'
import { PORTS, USER_ID } from './workloads.ts'

const BASE_IMAGE = 'node:24-slim'

const IGNORED = [
  '# Secrets and local state',
  '**/.env*',
  '**/*.env',
  '**/.npmrc',
  '**/.netrc',
  '**/.pgpass',
  '**/.aws',
  '**/.ssh',
  '**/*.key',
  '**/*.pem',
  '**/*.p12',
  '**/*.pfx',
  '**/*.tfstate*',
  '**/*.tfvars',
  '**/.holdfast',
  '**/.git',
  '# Not needed in production',
  '**/node_modules',
  '**/*.test.*',
  '**/*.sim.*',
  '.github',
  '.dockerignore',
  'Dockerfile',
  '*compose*.yaml',
  '*compose*.yml',
  'holdfast.deploy.json',
  'kubernetes',
]

const OWN_PATTERNS = '# Add your own patterns below this line. The command keeps them.'

/** The fields of an entry in `package-lock.json` that matter here. */
interface LockedPackage {
  readonly resolved?: string
  readonly link?: boolean
  readonly dev?: boolean
  readonly optional?: boolean
  readonly os?: unknown
  readonly optionalDependencies?: unknown
}

/** The packages by their path. The project itself has the empty path. */
type LockedPackages = Readonly<Record<string, LockedPackage>>

/**
 * Generates the files for a project that starts with the file `entry`. `read` returns the text of
 * one of its files, or `undefined` if it does not exist.
 *
 * @throws HF_USAGE (effect none) if the image could not be built or started.
 */
export function generateDockerfile(
  read: (path: string) => string | undefined,
  entry: string,
): GeneratedFiles {
  if (read(entry) === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the entry point ${entry} does not exist`,
      fix: 'Create it as node_modules/holdfast-dev/docs/operate/deploy.md shows, or set `entry` in holdfast.deploy.json.',
    })
  }
  const packages = parseLockFile(read('package-lock.json'))
  const install = `npm ci --omit=dev${needsOptional(packages) ? '' : ' --omit=optional'}`
  const lines = [
    `FROM ${BASE_IMAGE} AS dependencies`,
    'WORKDIR /app',
    'COPY package.json package-lock.json ./',
    ...listTarballs(packages).map((path) => `COPY ${JSON.stringify([path, path])}`),
    '# The `prepare` script usually needs development dependencies.',
    `RUN --mount=type=secret,id=npmrc,target=/app/.npmrc npm pkg delete scripts.prepare && ${install}`,
    '',
    `FROM ${BASE_IMAGE}`,
    'ENV NODE_ENV=production HOST=0.0.0.0',
    'WORKDIR /app',
    'COPY --from=dependencies /app/node_modules node_modules',
    '# The files belong to root, so the service can read them but not change them.',
    'COPY --chmod=755 . .',
    `USER ${USER_ID}:${USER_ID}`,
    `EXPOSE ${PORTS.public}`,
    `CMD ${JSON.stringify(['node', entry])}`,
  ]
  const ignored = toText([...IGNORED, OWN_PATTERNS]) + findOwnPatterns(read('.dockerignore'))
  return { files: { Dockerfile: toText(lines), '.dockerignore': ignored }, notes: [] }
}

/** Returns what the user wrote. Dropping a pattern could put a secret into the image. */
function findOwnPatterns(existing = ''): string {
  const lines = existing.split(/\r?\n/)
  const start = lines.indexOf(OWN_PATTERNS) + 1
  const generated = new Set(toText(IGNORED).trimEnd().split('\n'))
  const above = lines.slice(0, Math.max(start - 1, 0)).filter((line) => !generated.has(line))
  return [...above, ...lines.slice(start)].join('\n')
}

/** Lists the files in the project that `npm ci --omit=dev` installs from. */
function listTarballs(packages: LockedPackages): readonly string[] {
  if (packages['node_modules/holdfast']?.dev === true)
    throw cannotInstall('holdfast is a development dependency', 'Move it to `dependencies`.')
  const paths = Object.values(packages).flatMap(({ resolved = '', link, dev }) => {
    if (dev === true || (link !== true && !resolved.startsWith('file:'))) return []
    const path = posix.normalize(resolved.replace(/^file:/, ''))
    if (link !== true && !path.startsWith('../') && !posix.isAbsolute(path)) return [path]
    throw cannotInstall(
      `the dependency in ${path} is a linked folder or is outside the project`,
      'Pack it with `npm pack`, put the tarball in the project, and install that. For workspaces, write the Dockerfile yourself.',
    )
  })
  return [...new Set(paths)].toSorted()
}

/**
 * `--omit=dev` alone keeps development dependencies that are also optional peers, such as PGlite.
 * But packages such as sharp have their native code in optional dependencies.
 */
function needsOptional(packages: LockedPackages): boolean {
  return packages['']?.optionalDependencies !== undefined || Object.values(packages).some(isNative)
}

function parseLockFile(text = ''): LockedPackages {
  try {
    return JSON.parse(text).packages ?? {}
  } catch {
    throw cannotInstall(
      'package-lock.json is missing or invalid',
      'Run `npm install`. Only npm is supported.',
    )
  }
}

function cannotInstall(reason: string, fix: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `the image could not install the project: ${reason}`,
    fix,
  })
}

function toText(all: readonly string[]): string {
  return `${headerFor('docker')}${all.join('\n')}\n`
}

function isNative({ optional, dev, os }: LockedPackage): boolean {
  return optional === true && dev !== true && os !== undefined
}
