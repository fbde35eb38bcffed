/**
 * Works out which file a script of `package.json` runs, and with which arguments and variables.
 */
import { join, normalize } from 'node:path'
import type { ProjectFiles } from './project-files.ts'

/** A command that runs one file. Paths are relative to the project, except for those in `args`. */
export interface Command {
  readonly entry: string
  readonly args: readonly string[]
  readonly cwd?: string | undefined
  readonly env?: Readonly<Record<string, string>>
  readonly envFile?: string | undefined
}

/** Programs that run the file or the command that follows their own options. */
const RUNNER =
  /^(?:node|nodemon|tsx|ts-node(?:-dev|-esm)?|tsnd|babel-node|bun|watch|npx|exec|cross-env|env-cmd|dotenvx?|pm2(?:-runtime)?|start|run|--)$/
const OPTION_WITH_VALUE =
  /^(?:-[rPefwi]|--(?:require|import|loader|project|watch-path|ext|ignore|env-file))$/

/** The packages of the command-line tools that can run in a simulation, by command. */
const TOOLS: Readonly<Record<string, string>> = {
  fastify: 'fastify-cli',
  next: 'next',
  knex: 'knex',
  sequelize: 'sequelize-cli',
  'sequelize-cli': 'sequelize-cli',
  typeorm: 'typeorm',
  'typeorm-ts-node-commonjs': 'typeorm',
  'typeorm-ts-node-esm': 'typeorm',
  'node-pg-migrate': 'node-pg-migrate',
  'db-migrate': 'db-migrate',
  'mikro-orm': '@mikro-orm/cli',
}

/** Nodemon also takes its own options from after the file. */
const NODEMON_OPTION = /(?:^| )(?:-[wei]|--(?:watch|ext|ignore|delay|signal))[ =]\S+/g

/** Matches a source that starts a server. */
export const LISTENS: RegExp = /\.listen\(|\bserve\(|\bserver\.start\(/

const NESTING_MAX = 4

/** Returns the commands of a script that run a file of the project or a tool. */
export function parseScript(project: ProjectFiles, name: string): readonly Command[] {
  let cwd: string | undefined
  return expandScript(project, name, 0)
    .split(/&&|;|\|\|?/)
    .flatMap((text) => {
      const line = /\bnodemon /.test(text) ? text.replaceAll(NODEMON_OPTION, '') : text
      const words = line.replaceAll(/['"]/g, '').trim().split(/\s+/)
      if (words[0] === 'cd') cwd = join(cwd ?? '', words[1] ?? '')
      const command = parseCommand(project, words, cwd)
      return command === undefined || isLauncher(project, command.entry) ? [] : command
    })
}

/** A file that only starts other processes cannot be simulated. */
function isLauncher({ sources }: ProjectFiles, file: string): boolean {
  const text = sources.get(file) ?? ''
  return /['"](?:node:)?(?:child_process|execa|shelljs)['"]/.test(text) && !LISTENS.test(text)
}

function expandScript(project: ProjectFiles, name: string, depth: number): string {
  const { scripts = {} } = project.manifest
  return (scripts[name] ?? '').replaceAll(
    /\b(?:npm|yarn|pnpm)(?: run)? ([\w:-]+)(?: --(?= ))?/g,
    (all, other: string) =>
      other in scripts && depth < NESTING_MAX
        ? expandScript(project, other, depth + 1)
        : all.replace(/^\w+/, 'npx'),
  )
}

function parseCommand(
  project: ProjectFiles,
  words: readonly string[],
  cwd: string | undefined,
): Command | undefined {
  const env: Record<string, string> = {}
  let envFile: string | undefined
  for (const [index, word] of words.entries()) {
    const previous = words[index - 1] ?? ''
    const [, name, value = ''] = /^(\w+)=(.*)/.exec(word) ?? []
    if (name !== undefined)
      env[name] = name === 'NODE_PATH' ? value.replace(/\b(?:dist|build)\b/, 'src') : value
    else if (/^--env-file.*=|^\.env/.test(word)) envFile = join(cwd ?? '', word.replace(/.*=/, ''))
    else if (!RUNNER.test(word) && !word.startsWith('-') && !OPTION_WITH_VALUE.test(previous)) {
      const tool =
        /(?:^|node_modules\/(?:\.bin\/)?)([\w-]+)(?:\/.*cli[\w.-]*)?$/.exec(word)?.[1] ?? ''
      const entry = findTool(project, tool) ?? findSourceFile(project, join(cwd ?? '', word))
      // The value of `nodemon --watch` is followed by the file.
      if (entry === undefined && previous === '--watch') continue
      if (entry === undefined || (index === 0 && !(tool in TOOLS))) return undefined
      const args = words.slice(index + 1).map((each) => toSourceArgument(project, each))
      return { entry, args, cwd, env, envFile }
    }
  }
  return undefined
}

/** Returns the file behind the command of an installed tool. */
export function findTool(project: ProjectFiles, command: string): string | undefined {
  const name = Object.hasOwn(TOOLS, command) ? TOOLS[command] : undefined
  const folder = name && project.findPackage(name)
  if (folder === undefined) return undefined
  const { bin = {} } = project.readJson(join(folder, 'package.json'))
  const [first] = typeof bin === 'string' ? [bin] : Object.values(bin)
  return first && join(folder, first)
}

function toSourceArgument(project: ProjectFiles, argument: string): string {
  return argument.replace(
    /(?:\.\/)?\b(?:dist|build)\/\S+/,
    (path) => findSourceFile(project, path) ?? path,
  )
}

/** Finds the file that a path names, preferring the source from which it would be built. */
export function findSourceFile(project: ProjectFiles, path: string): string | undefined {
  const exact = normalize(path)
  const stem = exact.replace(/\.[cm]?[jt]s$/, '')
  const built = /^(?:dist|build|out|lib)\/(.*)/.exec(stem)?.[1]
  const sources = built === undefined ? [] : [`src/${built}`, built].flatMap(expand)
  return [...sources, exact, ...expand(stem)].find((each) => project.isFile(each))
}

function expand(each: string): readonly string[] {
  return ['.ts', '.js', '.mts', '.mjs', '.cjs', '', '/index.ts', '/index.js'].map((end) =>
    join(each + end),
  )
}
