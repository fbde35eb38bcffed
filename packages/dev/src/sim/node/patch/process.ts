/**
 * Patches `process`, the console and stack traces so that each simulated program appears to have
 * its own process.
 *
 * Invariants:
 *   host-environment-is-hidden: A program sees only the environment variables that its scenario gives it, and none of
 *     the host's.
 *   exit-ends-only-simulated-process: `process.exit`, `process.abort` and a signal to the process's own ID end only the
 *     simulated process, whatever kind of code it runs.
 *   output-goes-to-the-trace: A service's output goes only to the trace, even if its logger writes directly to the
 *     stdout or stderr descriptor.
 *   stack-traces-are-deterministic: A stack trace that a program reads is the same in every run and on every machine,
 *     because programs put stack traces in responses and logs.
 *   process-looks-like-a-container: As in a container, the host name is the name of the process, and all processes have
 *     the same ID.
 */
import nodeFs from 'node:fs'
import nodeOs from 'node:os'
import { format, stripVTControlCharacters } from 'node:util'
import { isFrameworkFrame } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import { currentEnvironment } from '../process-environment.ts'
import { Incarnation } from '../../kernel/process.ts'
import { isProgramFile } from '../loader/compile.ts'
import { findOriginalPosition } from '../loader/source-maps.ts'
import type { Patch } from './patch.ts'

const CONSOLE_METHODS = ['log', 'info', 'warn', 'error', 'debug', 'trace'] as const
const LISTENER_METHODS = [
  'on',
  'once',
  'addListener',
  'off',
  'removeListener',
  'removeAllListeners',
  'prependListener',
] as const

const { pid: PID } = process
const realCwd = process.cwd.bind(process)
/**
 * Higher than any Linux process ID, so code that reaches the real `kill` with it cannot end a real
 * process.
 */
const SIMULATED_PID = 4_194_305
const { hostname } = nodeOs

/** Returns the simulated host name, or `undefined` outside a simulated process. */
function simulatedHostname(): string | undefined {
  const actor = currentExecutionContext()
  return actor instanceof Incarnation ? actor.process.name : undefined
}

/** The length at which output lines are truncated, in characters. */
const LINE_MAX = 500

/** Returns the patches for `process`, the console, the host name and stack traces. */
export function processPatches(): readonly Patch[] {
  return [
    {
      target: process,
      key: 'env',
      value: perProcess(process.env, () => currentEnvironment()?.env),
    },
    // `path.resolve` calls this.
    {
      target: process,
      key: 'cwd',
      value: () => currentEnvironment()?.runtime?.process.cwd() ?? realCwd(),
    },
    { target: process, key: 'exit', value: wrapExit('exit', ([code = 0]) => String(code)) },
    { target: process, key: 'abort', value: wrapExit('abort', () => '') },
    { target: process, key: 'kill', value: wrapKill() },
    {
      target: process,
      key: 'pid',
      get: () => (simulatedHostname() === undefined ? PID : SIMULATED_PID),
    },
    { target: nodeOs, key: 'hostname', value: () => simulatedHostname() ?? hostname() },
    { target: Error, key: 'prepareStackTrace', value: prepareStack },
    ...LISTENER_METHODS.map((key) => ({ target: process, key, value: ignoreListeners(key) })),
    ...CONSOLE_METHODS.map((key) => ({
      target: console,
      key,
      value: wrapConsoleMethod(console[key].bind(console)),
    })),
    { target: process.stdout, key: 'write', value: wrapStreamWrite(process.stdout) },
    { target: process.stderr, key: 'write', value: wrapStreamWrite(process.stderr) },
    { target: nodeFs, key: 'write', value: wrapDescriptorWrite(nodeFs.write, completeWrite) },
    {
      target: nodeFs,
      key: 'writeSync',
      value: wrapDescriptorWrite(nodeFs.writeSync, (length) => length),
    },
  ]
}

/**
 * Returns a proxy that forwards to the running process's own object, or else to `real`. A getter on
 * `process` would not affect code that uses `import { env } from 'node:process'`.
 */
function perProcess<T extends object>(real: T, own: () => T | undefined): T {
  const current = (): T => own() ?? real
  return new Proxy(real, {
    get: (_, name) => Reflect.get(current(), name),
    set: (_, name, value) => Reflect.set(current(), name, value),
    has: (_, name) => Reflect.has(current(), name),
    deleteProperty: (_, name) => Reflect.deleteProperty(current(), name),
    ownKeys: () => Reflect.ownKeys(current()),
    getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(current(), name),
  })
}

/**
 * Wraps a function that ends the process. `formatArgs` returns the arguments to show in the trace.
 */
function wrapExit(
  key: 'exit' | 'abort' | 'kill',
  formatArgs: (args: readonly unknown[]) => string,
): (...args: readonly unknown[]) => unknown {
  const real: unknown = process[key].bind(process)
  return (...args: readonly unknown[]) => {
    const actor = currentExecutionContext()
    // The arguments are forwarded exactly: with any argument, even `undefined`, Node.js ignores
    // `process.exitCode`.
    if (!(actor instanceof Incarnation)) return Reflect.apply(real as () => unknown, process, args)
    const call = `process.${key}(${formatArgs(args)})`
    actor.exit(call)
    // Throwing stops the code after the call. Errors from a dead incarnation are ignored.
    throw new Error(call)
  }
}

/**
 * As in a container, a simulated process is the only one that it can signal (process-looks-like-a-container). A program
 * that listens for the signal keeps running. Signal 0 only tests whether a process exists.
 */
function wrapKill(): unknown {
  const end = wrapExit('kill', ([, signal = 'SIGTERM']) => `process.pid, ${String(signal)}`)
  return (...args: readonly unknown[]): unknown => {
    const actor = currentExecutionContext()
    if (!(actor instanceof Incarnation)) return end(...args)
    const [id, signal = 'SIGTERM'] = args
    if (![0, PID, SIMULATED_PID].includes(Number(id)))
      throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH', errno: -3, syscall: 'kill' })
    if (signal === 0) return true
    const own: NodeJS.EventEmitter | undefined = currentEnvironment()?.runtime?.process
    if (own === undefined || own.listenerCount(String(signal)) === 0) return end(...args)
    actor.programTimers.after(0, () => own.emit(String(signal), signal))
    return true
  }
}

/**
 * Formats a stack trace as Node.js does. For programs, it omits everything specific to the machine
 * or the run.
 */
function prepareStack(error: Error, frames: readonly NodeJS.CallSite[]): string {
  const lines = frames.map((frame) => `    at ${formatFrame(frame)}`)
  if (currentEnvironment() === undefined) return [String(error), ...lines].join('\n')
  const text = [String(error), ...lines.filter((line) => !isFrameworkFrame(line))].join('\n')
  return text.replaceAll(PACKAGE_PATH, '/node_modules/')
}

/** Runs `read` as if during a simulation, because a stack gets its original positions when it is first read. */
export function withOriginalPositions<T>(read: () => T): T {
  const previous: unknown = Reflect.get(Error, 'prepareStackTrace')
  Error.prepareStackTrace = prepareStack
  try {
    return read()
  } finally {
    Reflect.set(Error, 'prepareStackTrace', previous)
  }
}

/** A frame of a program has its position in the original source, and two segments of its path. */
function formatFrame(frame: NodeJS.CallSite & { toString(): string }): string {
  const text = frame.toString()
  const path = frame.getFileName() ?? ''
  if (!isProgramFile(path)) return text
  const [line, column] = [frame.getLineNumber() ?? 1, frame.getColumnNumber() ?? 1]
  const at = findOriginalPosition({ path, line, column })
  const shown = at.path.includes('/node_modules/')
    ? at.path
    : `file:///${encodeURI(at.path.split('/').slice(-2).join('/'))}`
  return text.replace(`${path}:${line}:${column}`, () => `${shown}:${at.line}:${at.column}`)
}

/** Matches the path to `node_modules`. */
const PACKAGE_PATH = /(?:file:\/\/)?\/[^\s()]*\/node_modules\//g

/**
 * Ignores the listeners that Holdfast adds to the host's `process` inside a program, since the host's
 * signals and warnings are not meant for it. The program's own code has its own `process`.
 */
function ignoreListeners(key: (typeof LISTENER_METHODS)[number]): unknown {
  const real: unknown = process[key].bind(process)
  return (...args: readonly unknown[]) =>
    currentEnvironment() === undefined
      ? Reflect.apply(real as () => unknown, process, args)
      : process
}

/**
 * Converts output to a trace line. Loggers cache the process ID and host name when loaded, so both
 * are normalized.
 */
function toTraceLine(text: string): string {
  const [line = ''] = stripVTControlCharacters(text).replace(/^\n+/, '').split('\n', 1)
  return line
    .replace(/"pid":\d+/, `"pid":${SIMULATED_PID}`)
    .replace(/"hostname":"[^"]*"/, '"hostname":"-"')
    .slice(0, LINE_MAX)
}

function wrapConsoleMethod(real: (...args: unknown[]) => void): (...args: unknown[]) => void {
  return (...args) => {
    const actor = currentExecutionContext()
    if (actor?.captureOutput(toTraceLine(format(...args))) !== true) real(...args)
  }
}

function wrapStreamWrite(stream: NodeJS.WriteStream): unknown {
  const real = stream.write.bind(stream) as (...args: readonly unknown[]) => boolean
  return (...args: readonly unknown[]) => {
    if (currentExecutionContext()?.captureOutput(toTraceLine(String(args[0]))) !== true)
      return real(...args)
    queueCallback(args)
    return true
  }
}

/** Calls the callback among the arguments, if there is one, in a microtask. */
function queueCallback(args: readonly unknown[], ...results: readonly unknown[]): void {
  const callback = args.findLast((each) => typeof each === 'function')
  if (callback !== undefined) queueMicrotask(() => Reflect.apply(callback, undefined, results))
}

/** Calls the callback of `fs.write` with the result of a successful write. */
function completeWrite(length: number, args: readonly unknown[]): void {
  queueCallback(args, null, length, args[1])
}

/**
 * Wraps a function that writes to a descriptor. A proxy preserves the other properties of the
 * function.
 */
function wrapDescriptorWrite<Real extends (...args: never[]) => unknown>(
  real: Real,
  complete: (length: number, args: readonly unknown[]) => unknown,
): Real {
  return new Proxy(real, {
    apply: (_, self, args: readonly unknown[]): unknown => {
      const length = captureWrite(args)
      return length === undefined ? Reflect.apply(real, self, args) : complete(length, args)
    },
  })
}

/** The descriptors of stdout and stderr. */
const CONSOLE_DESCRIPTORS: ReadonlySet<unknown> = new Set([1, 2])
const { writeSync } = nodeFs

/**
 * Captures a simulated write to stdout or stderr and returns its length in bytes. Returns
 * `undefined` for other writes.
 */
function captureWrite([descriptor, ...writeArgs]: readonly unknown[]): number | undefined {
  const actor = currentExecutionContext()
  if (actor === undefined || !CONSOLE_DESCRIPTORS.has(descriptor)) return undefined
  const bytes = toBuffer(writeArgs)
  if (!actor.captureOutput(toTraceLine(bytes.toString()))) writeSync(Number(descriptor), bytes)
  return bytes.length
}

/** Returns the bytes that the arguments of `fs.write` select: a string, or a slice of a buffer. */
function toBuffer([data, from, length]: readonly unknown[]): Buffer {
  if (!ArrayBuffer.isView(data)) return Buffer.from(String(data))
  const start = typeof from === 'number' ? from : 0
  const end = typeof length === 'number' ? start + length : undefined
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).subarray(start, end)
}
