/**
 * Installs Holdfast in an empty project with the documented commands, and runs the first program of the README.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tarballOf } from '../../packages/create-holdfast/src/manifest.ts'
import { blocksOf } from '../repository/docs/page.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { emptyProject, type Project, ROOT } from './project.ts'
import { installTools, PNPM, writeDocumentedFile } from './toolchains.ts'

type Manager = 'npm' | 'pnpm'

const README = blocksOf(readFileSync(join(ROOT, 'README.md'), 'utf8')).map(({ text }) => text)
const PROGRAM = README.find((text) => text.includes('startWorker(')) ?? assert.fail()
const [INSTALL = '', ADD_DEV = ''] = README[0]?.split('\n') ?? []

/** Installs the runtime's tarball, which does not contain the development tools. */
export async function checkTarball(manager: Manager): Promise<void> {
  const project = await createProject(manager)

  await project.run(`${manager} add '${join(ROOT, tarballOf('holdfast'))}'`)

  await checkRuntime(project)
  await assert.rejects(project.run(inManager(ADD_DEV, manager)), /not installed from git/)
}

/** Installs from a repository that has the files of this checkout, and then adds the development tools. */
export async function checkGitUrl(manager: Manager): Promise<void> {
  const url = await commitCheckout()
  const project = await createProject(manager)
  if (manager === 'pnpm') {
    writeDocumentedFile(project, 'pnpm-workspace.yaml')
    await project.run(`echo '  holdfast@${url}: true' >> pnpm-workspace.yaml`)
  }

  await project.run(inManager(INSTALL, manager).replace('<git URL>', url))
  await checkRuntime(project)
  await project.run(`NODE_ENV=production ${inManager(ADD_DEV, manager)}`)

  await using embedded = project.start('node_modules/.bin/holdfast db run main.mts', {})
  await embedded.waitFor(/paid payout-1/)
  await project.run(`node -e "import('holdfast-dev/testing')"`)
  assert.match(await project.run('node_modules/.bin/holdfast sim --help'), /--seeds/)
  await project.run('git init --quiet && echo vendor >> .gitignore')
  await assert.rejects(project.run(inManager(ADD_DEV, manager)), /git ignores their tarballs/)
  await checkOtherBuildIsRefused(project)
}

async function checkRuntime(project: Project): Promise<void> {
  await using server = await startManagedPostgres()
  await using program = project.start('node main.mts', { DATABASE_URL: server.url })
  await program.waitFor(/reserved payout-1[^]*paid payout-1/)

  await using page = project.start('node_modules/.bin/holdfast console --port 0', {
    DATABASE_URL: server.url,
  })
  const [url] = await page.waitFor(/http:\/\/\S+/)
  assert.match(await (await fetch(url)).text(), /<script/)

  const types = `--types node --typeRoots '${ROOT}/node_modules/@types'`
  const tsc = `'${ROOT}/node_modules/.bin/tsc' --noEmit --strict --skipLibCheck --module nodenext ${types}`
  await project.run(`${tsc} main.mts`)
  await project.run(`sed "s/payout, 'payout-1'/payout, 1/" main.mts > wrong.mts`)
  await assert.rejects(project.run(`${tsc} wrong.mts`), /'number' is not assignable/)
}

/** This is the state after an upgrade of only the runtime. */
async function checkOtherBuildIsRefused(project: Project): Promise<void> {
  await project.run(`
    cd node_modules/holdfast-dev/dist
    sed -i 's/assertSameBuild("/&other/' testing.js cli/commands.js`)

  for (const command of ['node_modules/.bin/holdfast sim', `node -r holdfast-dev/testing -e ''`])
    await assert.rejects(project.run(command), /another build of Holdfast/)
  assert.match(await project.run('node_modules/.bin/holdfast --help'), /add-dev/)
}

async function createProject(manager: Manager): Promise<Project> {
  const project =
    manager === 'npm' ? emptyProject() : emptyProject({ manager, tools: await installTools(PNPM) })
  writeFileSync(join(project.folder, 'package.json'), '{}\n')
  writeFileSync(join(project.folder, 'main.mts'), PROGRAM)
  return project
}

/** Returns the URL of a new repository, which also has the changes that are not committed yet. */
async function commitCheckout(): Promise<string> {
  const repository = emptyProject()
  await repository.run(`
    git init --quiet
    git --work-tree='${ROOT}' add --all
    git -c user.name=Test -c user.email=test@example.com commit --quiet --message=Holdfast`)
  return `git+file://${repository.folder}`
}

/** Translates a command of the README as the reference does. */
function inManager(command: string, manager: Manager): string {
  if (manager === 'npm') return command
  return command.replace('npm install', 'pnpm add').replace('npx --no-install', 'pnpm')
}
