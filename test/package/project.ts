/**
 * Creates projects from the packed packages, in temporary folders outside the repository.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import type { DatabaseClient, Template } from '../../packages/create-holdfast/src/manifest.ts'
import { freePorts } from '../support/free-ports.ts'

/** The repository, where `npm run pack` has written the tarballs. */
export const ROOT = join(import.meta.dirname, '../..')

/** Only a hang takes this long. */
const TIMEOUT_MS = 600_000

const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-package-')))
process.once('exit', () => rmSync(scratch, { recursive: true, force: true }))

/** A project's folder. */
export interface Project {
  readonly folder: string
  readonly manager: 'npm' | 'pnpm' | 'yarn'
  /** Runs a bash command and returns its trimmed standard output. Throws if it fails. */
  run(command: string): Promise<string>
  /** Starts a command without a shell, with further variables. */
  start(command: string, variables: NodeJS.ProcessEnv): Program
  /** Runs `npm run dev` of a project with services on free ports, and waits until it is ready. */
  dev(): Promise<DevServer>
}

/** A running program. */
export interface Program extends AsyncDisposable {
  /** Waits for output that matches, after the previous match. */
  waitFor(pattern: RegExp): Promise<RegExpExecArray>
  output(): string
  /** Signals the process group, as Ctrl-C does. */
  stop(): Promise<void>
  /** Sends SIGTERM or another signal to the first process only, as a platform does, and returns its exit code. */
  terminate(signal?: NodeJS.Signals): Promise<number | null>
}

/** A running `npm run dev`. `/Press Ctrl-C/` ends the output of each start. */
export interface DevServer extends Program {
  readonly origin: string
  /** Includes the access token. */
  readonly consoleUrl: string
}

interface ProjectOptions {
  /** With another one than npm, the caller installs the project. */
  readonly manager?: Project['manager']
  /** A folder of programs that comes first on PATH. */
  readonly tools?: string
}

/** Creates and installs a project named `shop`, as `npm run create` does after it has packed. */
export async function scaffold(
  template: Template,
  db: DatabaseClient,
  options: ProjectOptions = {},
): Promise<Project> {
  const project = emptyProject(options)
  const flags = `--template ${template} --db ${db} --packages '${ROOT}'${project.manager === 'npm' ? '' : ' --no-install'}`
  await project.run(`npm --prefix '${ROOT}' run --silent create -- . ${flags}`)
  return project
}

/** Creates an empty folder named `shop`. */
export function emptyProject({ manager = 'npm', tools }: ProjectOptions = {}): Project {
  const folder = join(mkdtempSync(join(scratch, 'project-')), 'shop')
  mkdirSync(folder)
  const env = userEnvironment()
  if (tools !== undefined) env['PATH'] = [resolve(folder, tools), env['PATH']].join(delimiter)
  return {
    folder,
    manager,
    start: (command, variables) => startProgram(command, folder, { ...env, ...variables }),
    dev: async () => startDev(manager, folder, env),
    run: async (command) =>
      new Promise((fulfill, reject) => {
        const options = { cwd: folder, env, timeout: TIMEOUT_MS }
        execFile('bash', ['-ec', command], options, (error, stdout, stderr) => {
          if (error === null) fulfill(stdout.trim())
          else reject(new Error(`\`${command}\` failed in ${folder}:\n${stdout}${stderr}`))
        })
      }),
  }
}

/** Removes what `npm run` has added, and keeps the machine's registry settings. */
function userEnvironment(): NodeJS.ProcessEnv {
  const added =
    /^(INIT_CWD|NODE|NODE_ENV|NODE_TEST_CONTEXT|npm_(?!config_).*|npm_config_(local_prefix|loglevel|user_agent))$/
  const path = (process.env['PATH'] ?? '')
    .split(delimiter)
    .filter((each) => !each.includes('node_modules/.bin'))
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !added.test(name))),
    PATH: path.join(delimiter),
    NO_COLOR: '1',
    CHECKPOINT_DISABLE: '1',
    DO_NOT_TRACK: '1',
    NEXT_TELEMETRY_DISABLED: '1',
    npm_config_prefer_offline: 'true',
  }
}

async function startDev(manager: string, cwd: string, env: NodeJS.ProcessEnv): Promise<DevServer> {
  const port = await freePorts(6)
  const program = startProgram(`${manager} run dev`, cwd, { ...env, PORT: String(port) })
  const [, consoleUrl = ''] = await program.waitFor(/console +(http\S+)[^]*?Press Ctrl-C/)
  return { ...program, origin: `http://localhost:${port}`, consoleUrl }
}

function startProgram(command: string, cwd: string, env: NodeJS.ProcessEnv): Program {
  const [file = '', ...args] = command.split(' ')
  const child = spawn(file, args, {
    cwd,
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  const changes = new EventEmitter()
  let output = ''
  let position = 0
  let isClosed = false
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
      changes.emit('change')
    })
  const closed = once(child, 'close').finally(() => {
    isClosed = true
    changes.emit('change')
  })
  const interrupt = (): void => {
    try {
      if (!isClosed && child.pid !== undefined) process.kill(-child.pid, 'SIGINT')
    } catch (error) {
      // The processes can have exited before their output is closed.
      if (Object(error).code !== 'ESRCH') throw error
    }
  }
  process.once('exit', interrupt)
  const stop = async (): Promise<void> => {
    interrupt()
    await closed
  }
  const waitFor = async (pattern: RegExp): Promise<RegExpExecArray> => {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    for (;;) {
      const found = pattern.exec(output.slice(position))
      if (found !== null) {
        position += found.index + found[0].length
        return found
      }
      assert.ok(!isClosed && !signal.aborted, `\`${command}\` did not print ${pattern}:\n${output}`)
      await once(changes, 'change', { signal }).catch(() => undefined)
    }
  }
  const terminate = async (signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> => {
    child.kill(signal)
    return (await once(child, 'exit'))[0]
  }
  return { waitFor, output: () => output, stop, terminate, [Symbol.asyncDispose]: stop }
}
