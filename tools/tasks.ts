/**
 * Runs the scripts of `package.json` that have subcommands or need more packages than `npm ci` installs.
 *
 * `node tools/tasks.ts docs build` installs what the task `docs build` needs, and then runs its commands. Further
 * arguments go to the last command.
 */
import { spawnSync } from 'node:child_process'
import { installPackages, type PackageGroup } from './install-packages.ts'

interface Task {
  readonly needs: readonly PackageGroup[]
  /** Each is a program and its arguments, separated by spaces. The first failure ends the task. */
  readonly commands: readonly string[]
}

const NODE = 'node --conditions=holdfast-src'
const BUILD = 'node tools/build.ts'
const PACK =
  'npm pack --silent --ignore-scripts --include-workspace-root -w packages/dev -w packages/create-holdfast'
const OXLINT = 'oxlint --type-aware'

const withLibraries = (...commands: readonly string[]): Task => ({
  needs: ['build', 'libraries'],
  commands,
})

const TASKS: Readonly<Record<string, Task>> = {
  pack: { needs: ['build'], commands: [BUILD, PACK] },
  check: {
    needs: ['build', 'libraries', 'site'],
    commands: ['tsc -p .', 'tsc -p packages/console'],
  },
  lint: {
    needs: ['build', 'libraries', 'site', 'lint'],
    commands: [
      `${OXLINT} --report-unused-disable-directives-severity=error`,
      'oxfmt --check .',
      'node tools/check-line-width.ts',
    ],
  },
  'lint fix': {
    needs: ['build', 'libraries', 'site', 'lint'],
    commands: ['oxfmt .', `${OXLINT} --fix`],
  },

  'test:package': withLibraries(BUILD, PACK, 'node test/package/main.ts'),
  'test:extended mutants': withLibraries(`${NODE} test/injected-bugs/run-mutants.ts`),
  'test:extended injected-bugs': withLibraries(`${NODE} test/injected-bugs/main.ts`),
  'test:extended workflow-programs': withLibraries(`${NODE} test/core/workflows/programs/main.ts`),
  'test:extended stress': withLibraries(`${NODE} test/stress/run.ts`),
  'test:extended long-runs': withLibraries('tools/test/long-runs.sh'),
  'test:extended cluster': withLibraries('node test/cluster/main.ts'),
  'test:extended soak': withLibraries(`${NODE} test/soak/main.ts`),
  'test:extended citus': withLibraries(`${NODE} test/citus/main.ts`),
  'test:extended papers': withLibraries(`${NODE} test/dev/papers/main.ts`),
  'test:extended porcupine': withLibraries(`${NODE} test/dev/porcupine.ts`),
  'test:extended isolation': withLibraries(`${NODE} test/dev/isolation/main.ts`),
  'test:extended realworld': withLibraries(`${NODE} test/dev/http-api/realworld.ts`),
  'test:extended schemathesis': withLibraries(`${NODE} test/dev/http-api/schemathesis.ts`),

  // `--save` and `page` format the files that they write.
  bench: { needs: ['build', 'libraries', 'lint'], commands: [`${NODE} bench/main.ts`] },
  'bench citus': withLibraries(`${NODE} bench/citus/main.ts`),
  'bench endurance': withLibraries(`${NODE} bench/queue/endurance.ts`),
  'bench event-counts': withLibraries(`${NODE} bench/events/counts.ts`),
  'bench page': { needs: ['build', 'libraries', 'lint'], commands: [`${NODE} bench/page.ts`] },

  'docs build': { needs: ['build', 'site'], commands: [`${NODE} tools/site/build.ts`] },
  'docs serve': { needs: ['site'], commands: ['vitepress preview .holdfast/site'] },
  'docs check': withLibraries(`${NODE} test/repository/site/check.ts`),
  'docs console': withLibraries(`${NODE} tools/console-screenshots.ts`),
  'docs map': { needs: [], commands: [`${NODE} tools/market-map.ts`] },
  'docs schema': { needs: [], commands: [`${NODE} tools/schema/main.ts`] },

  release: { needs: [], commands: ['node tools/release/main.ts'] },
  'release check': {
    needs: ['build', 'libraries', 'site', 'release'],
    commands: [
      'knip',
      BUILD,
      'publint --strict .',
      'publint --strict packages/dev',
      'publint --strict packages/create-holdfast',
      'attw --pack .',
      'attw --pack packages/dev',
      'node tools/check-licenses.ts',
    ],
  },
}

/** Returns the exit code. */
function runTask({ needs, commands }: Task, extraArgs: readonly string[]): number {
  installPackages(needs)
  for (const command of commands) {
    const [program = '', ...args] = command.split(' ')
    if (command === commands.at(-1)) args.push(...extraArgs)
    // On Windows, npm and the programs that it installs are batch files.
    const shell = process.platform === 'win32'
    const { status, error } = spawnSync(program, args, { stdio: 'inherit', shell })
    if (error !== undefined) throw error
    if (status !== 0) return status ?? 1
  }
  return 0
}

const [script = '', ...args] = process.argv.slice(2)
const subcommand = TASKS[`${script} ${args[0]}`]
const task = TASKS[script]
if (subcommand !== undefined) process.exitCode = runTask(subcommand, args.slice(1))
else if (task !== undefined) process.exitCode = runTask(task, args)
else {
  const names = Object.keys(TASKS).filter((name) => name.startsWith(`${script} `))
  const choices = names.map((name) => `  npm run ${name.replace(' ', ' -- ')}`)
  console.error(`Use one of these:\n${choices.join('\n')}`)
  process.exitCode = 2
}
