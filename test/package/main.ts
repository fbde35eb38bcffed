/**
 * `npm run test:package [-- STEP...]`: uses the tarballs from `npm run pack` as a user would, outside
 * the repository and without a terminal.
 */
import assert from 'node:assert/strict'
import { availableParallelism } from 'node:os'
import { checkDeployment, checkFirstJob } from './adoption.ts'
import { checkApplication } from './application.ts'
import { checkContents } from './contents.ts'
import {
  checkBun,
  checkBundledEnvironments,
  checkSweep,
  checkUnbundledEnvironments,
} from './environments/run.ts'
import { checkInstallOrders, checkRanges, checkSize } from './dependencies.ts'
import { checkGitUrl, checkTarball } from './first-program.ts'
import { checkCompiledImage, checkImage } from './image.ts'
import { checkDeclarations, checkExistingProject, checkPackedScaffolder } from './installation.ts'
import { checkLibraries } from './libraries.ts'
import { checkLoading } from './loading.ts'
import { scaffold } from './project.ts'
import { checkPublishing } from './publishing.ts'
import { checkDevServer, checkTemplate } from './templates.ts'
import { checkPgBouncer, checkPnpm, checkWorkflows, checkYarn } from './toolchains.ts'
import { followTutorial } from './tutorial.ts'
import { checkUpgrade } from './upgrade/run.ts'

/** The steps start in this order, so the long ones come first. The part of a name before a slash selects a group. */
const STEPS: Readonly<Record<string, () => unknown>> = {
  upgrade: checkUpgrade,
  tutorial: async () => followTutorial(await scaffold('services', 'sql')),
  libraries: checkLibraries,
  'git/npm': async () => checkGitUrl('npm'),
  'git/pnpm': async () => checkGitUrl('pnpm'),
  publish: checkPublishing,
  drizzle: async () => {
    const project = await checkTemplate('drizzle')
    await checkImage(project)
    await checkCompiledImage(project)
  },
  'app/sql': async () => checkApplication('sql'),
  'app/kysely': async () => checkApplication('kysely'),
  'app/drizzle': async () => checkApplication('drizzle'),
  'environments/unbundled': checkUnbundledEnvironments,
  'environments/bundled': checkBundledEnvironments,
  'environments/bun': checkBun,
  'environments/sweep': checkSweep,
  'install-orders': checkInstallOrders,
  pnpm: checkPnpm,
  yarn: checkYarn,
  'sql/deployment': async () => checkDeployment(await checkTemplate('sql')),
  'sql/development': async () => {
    const project = await scaffold('services', 'sql')
    await checkDevServer(project)
    await checkDeclarations(project)
  },
  library: checkFirstJob,
  'tarball/npm': async () => checkTarball('npm'),
  'tarball/pnpm': async () => checkTarball('pnpm'),
  loading: checkLoading,
  pgbouncer: checkPgBouncer,
  existing: checkExistingProject,
  scaffolder: checkPackedScaffolder,
  workflows: checkWorkflows,
  ranges: checkRanges,
  size: checkSize,
  contents: checkContents,
}

const selected = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(STEPS)
const queue = selected
  .flatMap((wanted) => {
    const steps = Object.entries(STEPS).filter(([name]) => `${name}/`.startsWith(`${wanted}/`))
    assert.ok(steps.length > 0, `The steps are ${Object.keys(STEPS).join(', ')}.`)
    return steps
  })
  .values()

/** All workers take their steps from the same iterator. */
async function work(): Promise<void> {
  for (const [name, step] of queue) {
    const startedMs = performance.now()
    try {
      await step()
      console.log(`ok    ${name} (${Math.round((performance.now() - startedMs) / 1_000)} s)`)
    } catch (error) {
      console.error(`FAIL  ${name}\n`, error)
      process.exitCode = 1
    }
  }
}

await Promise.all(Array.from({ length: availableParallelism() }, work))
