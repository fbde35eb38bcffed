/**
 * What a simulated process may not do, refused before it begins.
 *
 * A file that was written survives a crash and the seed, a socket and a child process do what no seed
 * decides, and an addon of machine code reaches past everything that is replaced here. `escape.ts` sees
 * what of this takes time; here it has the name that the user knows, and what is over at once is seen.
 */
import nodeChild from 'node:child_process'
import nodeDgram from 'node:dgram'
import nodeFs from 'node:fs'
import nodeHttp from 'node:http'
import nodeHttps from 'node:https'
import { Socket } from 'node:net'
import nodeThreads from 'node:worker_threads'
import { currentActor } from '../current-process.ts'
import type { Patch } from './install.ts'
import { Incarnation } from '../process/process.ts'

type Callable = (...given: readonly unknown[]) => unknown

const WRITES = [
  'writeFile',
  'appendFile',
  'truncate',
  'copyFile',
  'cp',
  'link',
  'symlink',
  'rename',
  'mkdir',
  'mkdtemp',
  'rmdir',
  'rm',
  'unlink',
] as const
const CHILDREN = [
  'spawn',
  'exec',
  'execFile',
  'fork',
  'execSync',
  'execFileSync',
  'spawnSync',
] as const

const FILE = 'wrote a real file'
const DATABASE = 'used a database in a real file (only `:memory:` is gone after a crash)'
const SOCKET = 'opened a real socket (of the network only `fetch` and servers are simulated)'

const silent = (): void => {}

/** Node's own SQLite. Before 24.15, Node warns whoever loads it, and here nobody uses it. */
function sqlite(): typeof import('node:sqlite') {
  const warn: unknown = Reflect.get(process, 'emitWarning')
  Reflect.set(process, 'emitWarning', silent)
  try {
    return process.getBuiltinModule('node:sqlite')
  } finally {
    Reflect.set(process, 'emitWarning', warn)
  }
}

/** What is replaced, and by what. */
export function refusalPatches(): readonly Patch[] {
  const { DatabaseSync } = sqlite()
  return [
    ...WRITES.flatMap((key) => [
      refused(nodeFs, `${key}Sync`, () => FILE),
      refused(nodeFs, key, () => FILE),
      refused(nodeFs.promises, key, () => FILE),
    ]),
    refused(nodeFs, 'openSync', ([, flags]) => (isForReading(flags) ? undefined : FILE)),
    // Whoever imported the class before has the real one, so its methods are refused.
    ...(['exec', 'prepare'] as const).map((key) =>
      refused(DatabaseSync.prototype, key, (_, database) =>
        database instanceof DatabaseSync && database.location() === null ? undefined : DATABASE,
      ),
    ),
    refused(nodeFs, 'createReadStream', () => 'streamed a real file (`readFile` is simulated)'),
    refused(nodeFs, 'createWriteStream', () => FILE),
    ...CHILDREN.map((key) => refused(nodeChild, key, () => 'started a real process')),
    ...[nodeHttp, nodeHttps].flatMap((module) => [
      refused(module, 'request', () => SOCKET),
      refused(module, 'get', () => SOCKET),
    ]),
    refused(Socket.prototype, 'connect', () => SOCKET),
    refused(nodeDgram, 'createSocket', () => SOCKET),
    refused(nodeThreads, 'Worker', () => 'started a real thread'),
    refused(process, 'dlopen', (given) => `loaded the native addon ${addonOf(given)}`),
  ]
}

/** `r` and `rs`, or no bit that lets write. */
function isForReading(flags: unknown): boolean {
  const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = nodeFs.constants
  if (typeof flags === 'string') return !/[wa+]/.test(flags)
  return (Number(flags ?? 0) & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)) === 0
}

/** Functions and constructors alike, so a proxy. `what` says what was done, unless it may be done. */
function refused<T extends object>(
  target: T,
  key: keyof T & string,
  what: (given: readonly unknown[], self?: unknown) => string | undefined,
): Patch {
  const refuse = (given: readonly unknown[], self?: unknown): void => {
    const actor = currentActor()
    const deed = actor instanceof Incarnation ? what(given, self) : undefined
    if (actor === undefined || deed === undefined) return
    const error = new Error(`the simulation refuses ${key}`)
    actor.escaped(deed, error.stack)
    throw error
  }
  const value = new Proxy(target[key] as Callable, {
    apply: (real, self, given): unknown => {
      refuse(given, self)
      return Reflect.apply(real, self, given)
    },
    construct: (real, given, newTarget): object => {
      refuse(given)
      // What a constructor gives is an object, though its type does not say so.
      return Reflect.construct(real, given, newTarget) as object
    },
  })
  return { target, key, value }
}

function addonOf(given: readonly unknown[]): string {
  return String(given[1]).split('/').at(-1) ?? ''
}
