/**
 * Generates the Dockerfile of an npm or pnpm project. One image runs every service and every
 * migration, and contains nothing about its environment.
 *
 * The image gets only the listed kinds of files, so that a dump or a key with an unusual name stays out. A stage
 * deletes the others, because builders differ in how they apply the exceptions of a `.dockerignore` to folders.
 */
import { HoldfastError } from 'holdfast/internal'
import { type GeneratedFiles, headerFor } from './generated-files.ts'
import { planInstallation, type ReadFile } from './installation.ts'
import { PORTS, USER_ID } from './workloads.ts'

const BASE_IMAGE = 'node:26-slim'

/** The same system as `BASE_IMAGE`, so what is installed in it also runs there. */
const IMAGE_WITH_GIT = 'node:26'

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

/** Patterns for `find -path`, in which `*` also matches a slash. */
const INCLUDED = [
  ...['ts', 'mts', 'cts', 'tsx', 'js', 'mjs', 'cjs', 'jsx', 'prisma'].map(
    (extension) => `*.${extension}`,
  ),
  ...['package.json', 'tsconfig*.json', 'nest-cli.json', '.swcrc', 'schema.sql'].map(
    (name) => `*/${name}`,
  ),
  ...['migrations', 'drizzle'].flatMap((folder) => [
    `*/${folder}/*.sql`,
    `*/${folder}/*/_journal.json`,
  ]),
  '*/migration_lock.toml',
]

const INCLUDE_NOTE =
  'The image gets only source code, manifests and migrations. List other files under `include` in holdfast.deploy.json.'

const OWN_PATTERNS = '# Add your own patterns below this line. The command keeps them.'

/**
 * Generates the files for a project that starts with the file `entry`. `include` has the paths of further files and
 * folders, which can contain `*`.
 *
 * @throws HF_USAGE (effect none) if the image could not be built or started.
 */
export function generateDockerfile(
  read: ReadFile,
  entry: string,
  include: readonly string[] = [],
): GeneratedFiles {
  const { files, setup, installProduction, build, needsGit } = planInstallation(read)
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
    'COPY --from=sources /app .',
    // The output of a local build can contain files whose sources have been deleted.
    `RUN ${entry.startsWith('dist/') ? 'rm -rf dist && ' : ''}${build.run} && rm -r node_modules`,
    `RUN test -f ${entry} || { echo 'The build did not write ${entry}. Set "entry" in holdfast.deploy.json.'; exit 1; }`,
    '',
  ]
  const ownPatterns = findOwnPatterns(read('.dockerignore'))
  // An exception in .dockerignore also asks for a file.
  const exceptions = ownPatterns.match(/(?<=^!\/?)[^/\s].*/gm) ?? []
  const lines = [
    `FROM ${needsGit ? IMAGE_WITH_GIT : BASE_IMAGE} AS manifests`,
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
    ...sourcesStage([...include, ...exceptions.map((pattern) => pattern.replaceAll('**/', '*'))]),
    ...(buildStage ?? []),
    `FROM ${BASE_IMAGE}`,
    'ENV NODE_ENV=production HOST=0.0.0.0',
    'WORKDIR /app',
    'COPY --from=dependencies /app/node_modules node_modules',
    '# The files belong to root, so the service can read them but not change them.',
    `COPY --chmod=755 --from=${build === undefined ? 'sources' : 'build'} /app .`,
    `USER ${USER_ID}:${USER_ID}`,
    `EXPOSE ${PORTS.public}`,
    `CMD ${JSON.stringify(['node', entry])}`,
  ]
  const ignored = toText([...IGNORED, OWN_PATTERNS]) + ownPatterns
  return { files: { Dockerfile: toText(lines), '.dockerignore': ignored }, notes: [INCLUDE_NOTE] }
}

function sourcesStage(include: readonly string[]): readonly string[] {
  const own = include
    .map((path) => path.replace(/\/$/, ''))
    .flatMap((path) => [`./${path}`, `./${path}/*`])
  return [
    `FROM ${BASE_IMAGE} AS sources`,
    'WORKDIR /app',
    'COPY . .',
    `# ${INCLUDE_NOTE}`,
    'RUN find . ! -type d \\',
    ...[...new Set([...INCLUDED, ...own])].map((pattern) => `  ! -path ${quote(pattern)} \\`),
    '  -delete',
    '',
  ]
}

function quote(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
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
