/**
 * A program's own `process`: its variables, arguments, working directory, listeners and output.
 */
import { EventEmitter } from 'node:events'
import { resolve } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { parseEnv } from 'node:util'

/** The parts of a process that come from its scenario and its loader. */
export interface ProcessSettings {
  readonly env: NodeJS.ProcessEnv
  readonly args: readonly string[]
  readonly cwd: string
  readonly exit: (code: number) => never
  readonly readFile: (path: string | URL) => string
  readonly loadBuiltin: (name: string) => unknown
}

/** Returns a shallow copy that keeps accessors, with some properties replaced. */
export function copyWith<T extends object>(source: T, replacements: object = {}): T {
  // The copy has the prototype and the properties of `source`.
  return Object.create(Object.getPrototypeOf(source) as object, {
    ...Object.getOwnPropertyDescriptors(source),
    ...Object.getOwnPropertyDescriptors(replacements),
  }) as T
}

/** Creates the object. The process-wide patches must be installed. */
export function createProcessObject(settings: ProcessSettings): NodeJS.Process {
  const { env, args, exit, readFile, loadBuiltin } = settings
  let { cwd } = settings
  const own: NodeJS.Process = copyWith(process, {
    ...Object.fromEntries(
      Object.entries(Object.getOwnPropertyDescriptors(EventEmitter.prototype))
        .filter(([key, { value }]) => key !== 'constructor' && typeof value === 'function')
        .map(([key, { value }]) => [key, value]),
    ),
    _events: Object.create(null),
    _eventsCount: 0,
    env: new Proxy(env, { set: (_, name, value) => Reflect.set(env, name, String(value)) }),
    argv: [process.execPath, '', ...args],
    execArgv: [],
    mainModule: undefined,
    title: 'node',
    ppid: 1,
    exitCode: undefined,
    send: undefined,
    connected: undefined,
    stdin: Readable.from([]),
    stdout: createOutput(1),
    stderr: createOutput(2),
    cwd: () => cwd,
    chdir: (folder: string) => void (cwd = resolve(cwd, folder)),
    exit: (code?: number | string) => exit(Number(code ?? own.exitCode ?? 0)),
    emitWarning: () => {},
    setSourceMapsEnabled: () => {},
    getBuiltinModule: (name: string) => loadBuiltin(name.replace(/^node:/, '')),
    loadEnvFile: (path: string | URL = '.env') =>
      void Object.assign(env, { ...parseEnv(readFile(path)), ...env }),
    _getActiveHandles: () => [],
    _getActiveRequests: () => [],
  })
  return own
}

/** The host's stream is patched to send what a simulated process writes to the trace. */
function createOutput(fd: 1 | 2): Writable {
  const stream = new Writable({
    write: (chunk: Buffer, _, done) => {
      process.stdout.write(chunk)
      done()
    },
  })
  return Object.assign(stream, { fd, isTTY: false, end: () => stream })
}
