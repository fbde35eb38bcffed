/** Runs the `holdfast` CLI from source, in the test's process or in a new one. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from './node-options.ts'

/** The exit code and output of a command. */
export interface CliResult {
  readonly code: number | string | null | undefined
  readonly out: string
  readonly errors: string
}

type Environment = Readonly<Record<string, string>>

const MAIN = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))

const ENDS_PROCESS = /^(?:conform|replay|sim(?! init))\b/

/** Separates a command's output from that of the test and its services. */
const output = new AsyncLocalStorage<{ out: string; errors: string }>()
let previousCommand: Promise<unknown> = Promise.resolve()

/**
 * Runs a command in this process, which saves the second that loading the CLI takes. Fails the test if the output
 * contains a stack trace.
 *
 * Commands run one at a time, and `environment` and `cwd` apply to the whole process meanwhile. Each of the project's
 * modules is evaluated only once. Use `spawnCli` if any of that matters.
 */
export async function runCli(
  args: readonly string[],
  environment: Environment = {},
  cwd: string = '.',
): Promise<CliResult> {
  assert.doesNotMatch(args.join(' '), ENDS_PROCESS, 'This command needs `spawnCli`.')
  const command = previousCommand.then(async () => runInProcess(args, environment, cwd))
  previousCommand = Promise.allSettled([command])
  return withoutStackTrace(await command)
}

/** Runs a command in a new process. Fails the test if the output contains a stack trace. */
export async function spawnCli(
  args: readonly string[],
  environment: Environment = {},
  cwd: string = '.',
): Promise<CliResult> {
  const result = await new Promise<CliResult>((resolve) => {
    execFile(
      process.execPath,
      [...NODE_FLAGS, MAIN, ...withEngine(args)],
      { cwd, encoding: 'utf8', env: { ...process.env, NO_COLOR: '1', ...environment } },
      (error, out, errors) => resolve({ code: error === null ? 0 : error.code, out, errors }),
    )
  })
  return withoutStackTrace(result)
}

async function runInProcess(
  args: readonly string[],
  environment: Environment,
  cwd: string,
): Promise<CliResult> {
  const { runProgram } = await import('../../src/cli/program.ts')
  using restore = new DisposableStack()
  const replace = <T, Key extends keyof T>(target: T, key: Key, value: T[Key]): void => {
    restore.adopt(target[key], (original) => void (target[key] = original))
    target[key] = value
  }
  restore.adopt(process.cwd(), (original) => process.chdir(original))
  process.chdir(cwd)
  replace(process, 'env', { ...process.env, NO_COLOR: '1', ...environment })
  replace(process, 'argv', [process.execPath, MAIN, ...args])
  // A command passes these flags to its own child processes.
  replace(
    process,
    'execArgv',
    process.execArgv.filter((flag) => !flag.startsWith('--test')),
  )
  replace(process, 'exitCode', undefined)
  replace(process.stdout, 'write', capture(process.stdout, 'out'))
  replace(process.stderr, 'write', capture(process.stderr, 'errors'))
  const written = { out: '', errors: '' }
  await output.run(written, runProgram, args)
  return { code: process.exitCode ?? 0, ...written }
}

function capture(stream: NodeJS.WriteStream, name: 'out' | 'errors'): NodeJS.WriteStream['write'] {
  const write = stream.write.bind(stream)
  return (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
    const written = output.getStore()
    if (written === undefined) return Reflect.apply(write, stream, [chunk, ...rest])
    written[name] += Buffer.from(chunk).toString()
    const onWritten = rest.at(-1)
    if (typeof onWritten === 'function') process.nextTick(onWritten)
    return true
  }
}

function withoutStackTrace(result: CliResult): CliResult {
  // The history of a job or a step has the stored stacks of the application's errors.
  const out = result.out.replaceAll(/^Unsuccessful attempts.*\n(?: .*\n?)*/gm, '')
  assert.doesNotMatch(out + result.errors, /^\s+at .*:\d+:\d+\)?$/m, 'no stack trace is shown')
  return result
}

/** Makes a search use PGlite unless it names an engine, because the default depends on the machine. */
export function withEngine(args: readonly string[]): readonly string[] {
  const [command, ...rest] = args
  const isSearch = command === 'sim' && rest[0] !== 'init'
  return isSearch && !rest.includes('--database')
    ? [command, '--database', 'pglite', ...rest]
    : args
}
