/**
 * `process`, the console and `fetch`'s neighbours as a plain service sees them: its own process.
 *
 * Invariants:
 *   O1. A plain service reads no variable of the machine's environment: only those that its scenario
 *       gives it.
 *   O2. `process.exit`, `process.abort` and a signal to itself end the simulated process, and no other,
 *       whatever it runs.
 *   O3. What a service prints stands in the trace, and nowhere else, even if its logger writes to the
 *       descriptors of the console by itself.
 *   O5. A machine has the name of its process, as a container has, and all processes have one number.
 *   O4. A stack, as a plain service reads it, is the same in each run and on each machine: programs put
 *       it into answers and logs.
 */
import nodeFs from 'node:fs'
import nodeOs from 'node:os'
import { format } from 'node:util'
import { isOwn } from 'holdfast/internal'
import { currentActor } from '../current-process.ts'
import { currentHousehold } from '../programs/process-environment.ts'
import { Incarnation } from '../process/process.ts'
import type { Patch } from './install.ts'
import { currentArgv, currentMainModule } from './modules.ts'

const LEVELS = ['log', 'info', 'warn', 'error', 'debug', 'trace'] as const
const LISTENING = [
  'on',
  'once',
  'addListener',
  'off',
  'removeListener',
  'removeAllListeners',
  'prependListener',
] as const

const { pid: PID } = process
const MAIN_MODULE: unknown = Reflect.get(process, 'mainModule')
/** No process of Linux has as high a number: whoever gets to the real `kill` ends nobody. */
const SIMULATED_PID = 4_194_305
const { hostname } = nodeOs

/** The name of the simulated machine on which this runs, if it is one. */
function machine(): string | undefined {
  const actor = currentActor()
  return actor instanceof Incarnation ? actor.process.name : undefined
}

/** Longer lines are cut, in characters. */
const LINE_MAX = 500

/** What is replaced, and by what. */
export function processPatches(): readonly Patch[] {
  return [
    { target: process, key: 'env', value: perProcess(process.env, () => currentHousehold()?.env) },
    { target: process, key: 'argv', value: perProcess(process.argv, currentArgv) },
    {
      target: process,
      key: 'mainModule',
      get: () => (currentHousehold() === undefined ? MAIN_MODULE : currentMainModule()),
    },
    { target: process, key: 'exit', value: ending('exit', ([code = 0]) => String(code)) },
    { target: process, key: 'abort', value: ending('abort', () => '') },
    { target: process, key: 'kill', value: ending('kill', signalled) },
    { target: process, key: 'pid', get: () => (machine() === undefined ? PID : SIMULATED_PID) },
    { target: nodeOs, key: 'hostname', value: () => machine() ?? hostname() },
    { target: Error, key: 'prepareStackTrace', value: prepareStack },
    ...LISTENING.map((key) => ({ target: process, key, value: deaf(key) })),
    ...LEVELS.map((key) => ({ target: console, key, value: told(console[key].bind(console)) })),
    { target: process.stdout, key: 'write', value: written(process.stdout) },
    { target: process.stderr, key: 'write', value: written(process.stderr) },
    { target: nodeFs, key: 'write', value: printing(nodeFs.write, heard) },
    { target: nodeFs, key: 'writeSync', value: printing(nodeFs.writeSync, (length) => length) },
  ]
}

/** A proxy for the running process's own object. A getter would miss `import { env } from 'node:process'`. */
function perProcess<T extends object>(real: T, own: () => T | undefined): T {
  const here = (): T => own() ?? real
  return new Proxy(real, {
    get: (_, name) => Reflect.get(here(), name),
    set: (_, name, value) => Reflect.set(here(), name, value),
    has: (_, name) => Reflect.has(here(), name),
    deleteProperty: (_, name) => Reflect.deleteProperty(here(), name),
    ownKeys: () => Reflect.ownKeys(here()),
    getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(here(), name),
  })
}

/** A function that ends the process. `words` says with what; if it says nothing, this call does not. */
function ending(
  key: 'exit' | 'abort' | 'kill',
  words: (given: readonly unknown[]) => string | undefined,
): unknown {
  const real: unknown = process[key].bind(process)
  return (...given: readonly unknown[]) => {
    const actor = currentActor()
    const said = actor instanceof Incarnation ? words(given) : undefined
    // With an argument, even `undefined`, Node forgets `process.exitCode`.
    if (!(actor instanceof Incarnation) || said === undefined)
      return Reflect.apply(real as () => unknown, process, given)
    const call = `process.${key}(${said})`
    actor.exit(call)
    // Nothing may run after it, and nobody hears what the dead throw.
    throw new Error(call)
  }
}

/** Signal 0 only asks whether somebody lives. */
function signalled([id, signal = 'SIGTERM']: readonly unknown[]): string | undefined {
  const isItself = id === PID || id === SIMULATED_PID
  return isItself && signal !== 0 ? `process.pid, ${String(signal)}` : undefined
}

/** The text that Node makes of a stack, less what only this machine and this run have. */
function prepareStack(error: Error, frames: readonly { toString(): string }[]): string {
  const lines = frames.map((frame) => `    at ${frame.toString()}`)
  if (currentHousehold() === undefined) return [String(error), ...lines].join('\n')
  const text = [String(error), ...lines.filter((line) => !isOwn(line))].join('\n')
  return text.replaceAll(PACKAGE, '/node_modules/').replaceAll(TAGGED, 'file://$1')
}

/** Where packages lie, and a module of the user's, of whose path two parts stay. */
const PACKAGE = /(?:file:\/\/)?\/[^\s()]*\/node_modules\//g
const TAGGED = /file:\/\/[^\s()?]*?((?:\/[^/\s()?]+){1,2})\?holdfast=\d+/g

/** Signals and warnings of the machine are not for plain services: what ends them is a crash. */
function deaf(key: (typeof LISTENING)[number]): unknown {
  const real: unknown = process[key].bind(process)
  return (...given: readonly unknown[]) =>
    currentHousehold() === undefined
      ? Reflect.apply(real as () => unknown, process, given)
      : process
}

/** One line of the trace. Loggers write of themselves what they read when they were loaded, whoever uses them now. */
function lineOf(text: string): string {
  const [line = ''] = text.split('\n', 1)
  return line
    .replace(/"pid":\d+/, `"pid":${SIMULATED_PID}`)
    .replace(/"hostname":"[^"]*"/, '"hostname":"-"')
    .slice(0, LINE_MAX)
}

function told(real: (...given: unknown[]) => void): (...given: unknown[]) => void {
  return (...given) => {
    const actor = currentActor()
    if (actor?.said(lineOf(format(...given))) !== true) real(...given)
  }
}

function written(stream: NodeJS.WriteStream): unknown {
  const real = stream.write.bind(stream) as (...given: readonly unknown[]) => boolean
  return (...given: readonly unknown[]) => {
    if (currentActor()?.said(lineOf(String(given[0]))) !== true) return real(...given)
    answerLater(given)
    return true
  }
}

/** Answers whoever gave a function to hear of it. */
function answerLater(given: readonly unknown[], ...answer: readonly unknown[]): void {
  const done = given.findLast((each) => typeof each === 'function')
  if (done !== undefined) queueMicrotask(() => Reflect.apply(done, undefined, answer))
}

/** What `fs.write` says once it has written. */
function heard(length: number, given: readonly unknown[]): void {
  answerLater(given, null, length, given[1])
}

/** A function that writes to a descriptor. Others read more of it than its call, so a proxy. */
function printing<Real extends (...given: never[]) => unknown>(
  real: Real,
  answer: (length: number, given: readonly unknown[]) => unknown,
): Real {
  return new Proxy(real, {
    apply: (_, self, given: readonly unknown[]): unknown => {
      const length = printed(given)
      return length === undefined ? Reflect.apply(real, self, given) : answer(length, given)
    },
  })
}

/** The descriptors of stdout and stderr. */
const CONSOLE: ReadonlySet<unknown> = new Set([1, 2])
const { writeSync } = nodeFs

/** Says what an actor writes to the console, and how many bytes it was; nothing if it goes elsewhere. */
function printed([descriptor, ...what]: readonly unknown[]): number | undefined {
  const actor = currentActor()
  if (actor === undefined || !CONSOLE.has(descriptor)) return undefined
  const bytes = bytesOf(what)
  if (!actor.said(lineOf(bytes.toString()))) writeSync(Number(descriptor), bytes)
  return bytes.length
}

/** A text, or a part of some bytes. */
function bytesOf([what, from, length]: readonly unknown[]): Buffer {
  if (!ArrayBuffer.isView(what)) return Buffer.from(String(what))
  const start = typeof from === 'number' ? from : 0
  const end = typeof length === 'number' ? start + length : undefined
  return Buffer.from(what.buffer, what.byteOffset, what.byteLength).subarray(start, end)
}
