/**
 * Starts a program's code in an incarnation, with the variables, arguments and working directory
 * that its scenario gives it.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseEnv } from 'node:util'
import { HoldfastError } from 'holdfast/internal'
import { createRuntime, type Runtime, type RuntimeSettings } from './runtime.ts'
import type { Incarnation } from '../../kernel/process.ts'

/** A script that prepares a program's database, such as a migration tool. */
export interface SetupScript {
  /** The file that `node` would run, such as `node_modules/knex/bin/cli.js`. */
  readonly entry: URL
  /** The command-line arguments. @defaultValue none */
  readonly args?: readonly string[]
}

/** How a program is started. */
export interface LaunchOptions {
  /**
   * The file that `node`, `ts-node` or `tsx` would run, or one that exports `fetch`, a listener or
   * an app. It runs as the main module.
   */
  readonly entry: URL
  /** The command-line arguments. @defaultValue none */
  readonly args?: readonly string[]
  /**
   * The working directory, in which packages such as `dotenv` look for files.
   *
   * @defaultValue the nearest folder above `entry` that has a `package.json`
   */
  readonly cwd?: URL
  /** The variables of `process.env`. None come from the host. @defaultValue only `DATABASE_URL` */
  readonly env?: Readonly<Record<string, string>>
  /** A file of variables, as for `node --env-file`. `env` takes precedence. @defaultValue none */
  readonly envFile?: URL
  /**
   * Files to load in place of modules that cannot be simulated, by the specifier that imports them,
   * such as `{ ioredis: new URL('./fake-redis.ts', import.meta.url) }`.
   *
   * @defaultValue none
   */
  readonly mocks?: Readonly<Record<string, URL>>
}

/** Every address leads to the program's simulated database. This one names its superuser. */
const DATABASE_URL = 'postgres://postgres@localhost:5432/postgres'

const OPTIONS = [
  'entry',
  'previousEntry',
  'args',
  'cwd',
  'env',
  'envFile',
  'mocks',
  'schema',
  'setup',
  'database',
]

/** Rejects unknown options and missing files. @throws HF_CONFIG_INVALID (effect none) */
export function validateLaunchOptions(
  name: string,
  options: LaunchOptions & {
    readonly setup?: readonly SetupScript[]
    readonly previousEntry?: URL
  },
): void {
  const invalid = (detail: string, fix: string): HoldfastError =>
    new HoldfastError('HF_CONFIG_INVALID', { detail: `program '${name}': ${detail}`, fix })
  const unknown = Object.keys(options).find((key) => !OPTIONS.includes(key))
  if (unknown !== undefined)
    throw invalid(`unknown option '${unknown}'`, `Valid options are ${OPTIONS.join(', ')}.`)
  const {
    entry,
    previousEntry = entry,
    cwd = entry,
    envFile = entry,
    mocks = {},
    setup = [],
  } = options
  const files = [
    ...Object.entries({ entry, previousEntry, cwd, envFile }),
    ...Object.entries(mocks).map(([key, url]) => [`mocks['${key}']`, url] as const),
    ...setup.map((script, index) => [`setup[${index}].entry`, script.entry] as const),
  ]
  for (const [option, url] of files) {
    if (!(url instanceof URL))
      throw invalid(`${option} must be a URL`, "Write new URL('./PATH', import.meta.url).")
    if (!existsSync(url))
      throw invalid(
        `${option} is ${fileURLToPath(url)}, which does not exist`,
        'Correct the path, or install and build the project if the file comes from there.',
      )
  }
}

/** Returns the working directory of a program. */
export function findWorkingDirectory({ cwd, entry }: LaunchOptions): string {
  if (cwd !== undefined) return resolve(fileURLToPath(cwd))
  const start = dirname(fileURLToPath(entry).replace(/\/node_modules\/.*/, '/_'))
  for (let folder = start; dirname(folder) !== folder; folder = dirname(folder))
    if (existsSync(join(folder, 'package.json'))) return folder
  return start
}

/** Returns a new copy of the variables that a program starts with. */
export function readVariables(options: LaunchOptions): NodeJS.ProcessEnv {
  const { env, envFile } = options
  return {
    ...readDefaults(options),
    ...(envFile && parseEnv(readFileSync(envFile, 'utf8'))),
    ...env,
  }
}

/** `dotenv` keeps a variable that is already set, so the default must not hide the role or the options in `.env`. */
function readDefaults(options: LaunchOptions): NodeJS.ProcessEnv {
  const file = join(findWorkingDirectory(options), '.env')
  const isFile = statSync(file, { throwIfNoEntry: false })?.isFile() === true
  const own = isFile ? parseEnv(readFileSync(file, 'utf8'))['DATABASE_URL'] : undefined
  // Only the program can expand references to other variables.
  return own?.includes('${') === true ? {} : { DATABASE_URL: own || DATABASE_URL }
}

/** A program whose entry has been started. */
export interface Launched {
  readonly runtime: Runtime
  /** The exports of the entry, once it has been evaluated. */
  readonly exported: Promise<Readonly<Record<string, unknown>>>
}

/** Runs the entry. `onExit` is told about `process.exit`, before the incarnation ends. */
export function launch(
  incarnation: Incarnation,
  options: LaunchOptions,
  {
    env,
    onExit,
    onLoad,
  }: Pick<RuntimeSettings, 'env' | 'onLoad'> & { readonly onExit?: (code: number) => void },
): Launched {
  const mocks = Object.entries(options.mocks ?? {})
  const runtime = createRuntime(incarnation, {
    env,
    onLoad,
    args: options.args ?? [],
    cwd: findWorkingDirectory(options),
    mocks: new Map(mocks.map(([specifier, url]) => [specifier, fileURLToPath(url)])),
    exit: (code) => {
      if (!incarnation.isDead) onExit?.(code)
      // Inside an incarnation, this is patched to end only the incarnation.
      return process.exit(code)
    },
  })
  incarnation.handleError = (error, event) => emitError(runtime.process, error, event)
  return { runtime, exported: runtime.runMain(fileURLToPath(options.entry)) }
}

/** As in Node.js, a program survives an error for which it has a listener. */
function emitError(target: NodeJS.EventEmitter, error: unknown, event: string): boolean {
  try {
    return target.emit(event, error) || target.emit('uncaughtException', error, event)
  } catch {
    return false
  }
}

/** Waits for as long as the incarnation has other events, checking every `quietMs`. */
export async function waitUntilQuiet(
  incarnation: Incarnation,
  { quietMs, maxChecks }: { readonly quietMs: number; readonly maxChecks: number },
  isDone: () => boolean = () => false,
): Promise<void> {
  for (let check = 0; check < maxChecks && !isDone(); check += 1) {
    const before = incarnation.eventCount
    await new Promise<void>((done) => void incarnation.world.timers.after(quietMs, done))
    if (incarnation.eventCount === before + 1) return
  }
}
