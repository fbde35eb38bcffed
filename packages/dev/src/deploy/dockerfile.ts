/**
 * Generates the Dockerfile of an npm or pnpm project. One image runs every service and every
 * migration, and contains nothing about its environment.
 */
import { HoldfastError } from 'holdfast/internal'
import { type GeneratedFiles, headerFor } from './generated-files.ts'
import { planInstallation, type ReadFile } from './installation.ts'
import { PORTS, USER_ID } from './workloads.ts'

const BASE_IMAGE = 'node:26-slim'

const RUN_WITH_NPMRC = 'RUN --mount=type=secret,id=npmrc'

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
  '**/*.tsbuildinfo',
  '.github',
  '.dockerignore',
  'Dockerfile',
  '*compose*.yaml',
  '*compose*.yml',
  'holdfast.deploy.json',
  'kubernetes',
]

const OWN_PATTERNS = '# Add your own patterns below this line. The command keeps them.'

/**
 * Generates the files for a project that starts with the file `entry`.
 *
 * @throws HF_USAGE (effect none) if the image could not be built or started.
 */
export function generateDockerfile(read: ReadFile, entry: string): GeneratedFiles {
  const { files, setup, installProduction, build } = planInstallation(read)
  const mayBeBuilt = build !== undefined && /\.[cm]?js$/.test(entry)
  if (!mayBeBuilt && read(entry) === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the entry point ${entry} does not exist`,
      fix: 'Create it as node_modules/holdfast-dev/docs/services/deploy.md shows, or set `entry` in holdfast.deploy.json. A compiled entry point, such as dist/main.js, needs a `build` script.',
    })
  }
  const buildStage = build && [
    'FROM manifests AS build',
    `${RUN_WITH_NPMRC} ${build.install}`,
    'COPY . .',
    // The output of a local build can contain files whose sources have been deleted.
    `RUN ${entry.startsWith('dist/') ? 'rm -rf dist && ' : ''}${build.run} && rm -r node_modules`,
    `RUN test -f ${entry} || { echo 'The build did not write ${entry}. Set "entry" in holdfast.deploy.json.'; exit 1; }`,
    '',
  ]
  const lines = [
    `FROM ${BASE_IMAGE} AS manifests`,
    // The link leads nowhere unless the secret is mounted, which npm and pnpm accept.
    'RUN ln -s /run/secrets/npmrc ~/.npmrc',
    ...(setup === undefined ? [] : [`${RUN_WITH_NPMRC} ${setup}`]),
    'WORKDIR /app',
    'COPY package.json ./',
    ...[...new Set(files)].toSorted().map((path) => `COPY ${JSON.stringify([path, path])}`),
    '# The `prepare` script usually needs development dependencies or the Git repository.',
    // Without --force, npm refuses a project whose `devEngines` names pnpm.
    'RUN npm pkg delete scripts.prepare --force --loglevel=error',
    '',
    'FROM manifests AS dependencies',
    `${RUN_WITH_NPMRC} ${installProduction}`,
    '',
    ...(buildStage ?? []),
    `FROM ${BASE_IMAGE}`,
    'ENV NODE_ENV=production HOST=0.0.0.0',
    'WORKDIR /app',
    'COPY --from=dependencies /app/node_modules node_modules',
    '# The files belong to root, so the service can read them but not change them.',
    `COPY --chmod=755 ${build === undefined ? '.' : '--from=build /app'} .`,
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

function toText(all: readonly string[]): string {
  return `${headerFor('docker')}${all.join('\n')}\n`
}
