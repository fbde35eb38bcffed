/**
 * Finds the command that starts a project's server.
 */
import { HoldfastError } from 'holdfast/internal'
import type { ProjectFiles } from './project-files.ts'
import { type Command, findSourceFile, LISTENS, parseScript } from './scripts.ts'

/** Development scripts come first, because they run the sources with local settings. */
const SCRIPTS = ['dev', 'start:dev', 'develop', 'start', 'serve', 'server', 'start:prod']
const USUAL_FILES = [
  'src/main',
  'bin/www',
  'src/server',
  'src/index',
  'server',
  'index',
  'src/app',
  'app',
]
const NOT_A_SERVER = /node_modules|migrat|seed/i
const SERVER_TOOL = /node_modules\/(?:fastify-cli|next)\//

/**
 * Returns the command.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is none.
 * @throws HF_USAGE (effect none) if it needs a build that is missing.
 */
export function findEntry(project: ProjectFiles): Command {
  const scripted = SCRIPTS.map((name) =>
    parseScript(project, name).findLast(({ entry, args }) =>
      SERVER_TOOL.test(entry) ? args[0] === 'start' : !NOT_A_SERVER.test(entry),
    ),
  ).find((each) => each !== undefined)
  if (scripted !== undefined) return adjustTool(project, scripted)
  const { sourceRoot = 'src', entryFile = 'main' } = project.readJson('nest-cli.json')
  const candidates = [
    `${String(sourceRoot)}/${String(entryFile)}`,
    project.manifest.main ?? [],
    USUAL_FILES,
  ]
  const files = candidates.flat().flatMap((each) => findSourceFile(project, each) ?? [])
  const entry =
    files.find((each) => LISTENS.test(project.read(each))) ??
    files[0] ??
    project.findSource(LISTENS)
  if (entry !== undefined) return { entry, args: [] }
  throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `found no system.ts and no entry point in ${project.folder}`,
    fix: 'Pass the file that starts the server: holdfast sim init src/server.ts',
  })
}

/** Makes `fastify start` and `next start` serve from their own process, in the project's folder. */
function adjustTool(project: ProjectFiles, command: Command): Command {
  const { entry, args, cwd, env } = command
  if (!SERVER_TOOL.test(entry)) return command
  const isNext = entry.includes('node_modules/next/')
  if (isNext && !project.isFile('.next/BUILD_ID')) {
    throw new HoldfastError('HF_USAGE', {
      detail:
        'the simulator runs the production build of a Next.js application, and .next has none',
      fix: 'Run `npx next build` and try again. If you have set `distDir`, use the default for this build.',
    })
  }
  return {
    ...command,
    // In watch mode, the server is a child process.
    args: args.filter((each) => each !== '-w' && each !== '--watch'),
    // In a workspace, the tool may be installed above the project.
    cwd: cwd ?? (entry.startsWith('..') ? '.' : undefined),
    // The output of `next build` works only with the production build of React.
    env: { ...env, ...(isNext && { NODE_ENV: 'production' }) },
  }
}
