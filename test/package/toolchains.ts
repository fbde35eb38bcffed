/**
 * Checks other tools and versions than the repository's own. Each project combines several of them,
 * to save installations. `docs/reference/support.md` lists the versions.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { installServers, installTool } from '../../tools/test/install-servers.ts'
import { postgresServers, requireServer } from '../../tools/test/servers.ts'
import { blocksOf } from '../repository/docs/page.ts'
import { checkCompiledImage } from './image.ts'
import { checkDeclarations } from './installation.ts'
import { emptyProject, type Project, ROOT, scaffold } from './project.ts'
import { checkProject } from './templates.ts'

const PNPM_VERSION = '12.31.0'

/** The package of pnpm that the checks use. */
export const PNPM = `pnpm@${PNPM_VERSION}`
const YARN = '@yarnpkg/cli-dist@4.19.0'

/** The Kysely template with pnpm and TypeScript 5.9, and its image. */
export async function checkPnpm(): Promise<void> {
  const project = await scaffold('services', 'kysely', {
    manager: 'pnpm',
    tools: await installTools(PNPM),
  })
  writeDocumentedFile(project, 'pnpm-workspace.yaml')
  await project.run(`
    npm pkg set devDependencies.typescript=5.9.3 packageManager=${PNPM}
    pnpm install --no-frozen-lockfile`)
  await checkToolchain(project, 'pnpm-lock.yaml')
  // `pnpm init` writes this, after which npm refuses to run in the project.
  await project.run(
    `npm pkg set devEngines.packageManager.{name=pnpm,version=${PNPM_VERSION},onFail=download}`,
  )
  await checkCompiledImage(project)
}

/** The SQL template with Yarn and TypeScript 6. */
export async function checkYarn(): Promise<void> {
  const tools = await installTools(YARN)
  const project = await scaffold('services', 'sql', { manager: 'yarn', tools })
  const install = 'YARN_NPM_REGISTRY_SERVER=$(npm config get registry) yarn install --no-immutable'
  // Yarn refuses a release during its first day, so it chooses the version of Zod itself.
  await project.run(`npm pkg set devDependencies.typescript=6.0.3 dependencies.zod=4 && ${install}`)
  // Yarn's default is Plug'n'Play, under which only the runtime works.
  await project.run(`yarn node -e "import('holdfast')" && yarn holdfast --help`)
  for (const script of ['sim', 'test'])
    await assert.rejects(project.run(`yarn run ${script}`), /nodeLinker: node-modules/)

  writeDocumentedFile(project, '.yarnrc.yml')
  await project.run(install)
  await checkToolchain(project, 'yarn.lock')
  await assert.rejects(project.run('yarn holdfast export docker'), /it uses yarn/)
}

/** Runs the pooler's tests through a PgBouncer that tracks prepared statements by default. */
export async function checkPgBouncer(): Promise<void> {
  installServers(postgresServers().slice(0, 1))
  await emptyProject().run(`
    cd '${ROOT}'
    export TEST_ENGINES=postgres TEST_PGBOUNCER='${installTool('pgbouncer-trixie')}'
    "$TEST_PGBOUNCER" --version | grep 'PgBouncer 1.24'
    node --conditions=holdfast-src --test test/core/db/pooler-defaults.system.test.ts
    TEST_DATABASE_ACCESS=pgbouncer node --conditions=holdfast-src --test test/conformance/database{,-values,-concurrency}.matrix.test.ts`)
}

/** Lints the GitHub Actions workflows of the repository and of a new project. */
export async function checkWorkflows(): Promise<void> {
  installServers(['actionlint'])
  await emptyProject().run(`
    cd '${ROOT}'
    '${requireServer('actionlint')}' {.github,packages/create-holdfast/templates/*/_github}/workflows/*`)
}

async function checkToolchain(project: Project, lockFile: string): Promise<void> {
  // Our names on the registry belong to others.
  const lock = readFileSync(join(project.folder, lockFile), 'utf8')
  const sources = lock.match(/(?<=holdfast[\w-]*@)[^/\s]+/g)
  assert.deepEqual(new Set(sources), new Set(['file:vendor']))
  await checkProject(project)
  await checkDeclarations(project)
  // The certificate library has peer dependencies, which Yarn does not install by itself.
  await project.run(`${project.manager} holdfast certs`)
}

/** Installs packages outside any project, and returns the folder of their programs. */
export async function installTools(packages: string): Promise<string> {
  const tools = emptyProject()
  await tools.run(`
    echo '{ "allowScripts": { "pnpm": true } }' > package.json
    npm install --no-audit ${packages}`)
  return join(tools.folder, 'node_modules/.bin')
}

/** Writes a file that the reference shows. */
export function writeDocumentedFile({ folder }: Project, name: string): void {
  const blocks = blocksOf(readFileSync(join(ROOT, 'docs/reference/installation.md'), 'utf8'))
  const block = blocks.find(({ text }) => text.startsWith(`# ${name}\n`))
  writeFileSync(
    join(folder, name),
    block?.text ?? assert.fail(`installation.md does not show ${name}.`),
  )
}
