/**
 * Blocks the Node.js APIs that a simulated process must not use.
 *
 * A written file survives a crash and the run, sockets and child processes are not controlled by
 * the seed, and a native addon bypasses every patch. `real-io-detector.ts` detects asynchronous I/O
 * in general. This module also catches synchronous calls, and it reports each call in terms that
 * the user recognizes.
 *
 * Node.js does not update the named imports of a module that needs the prefix `node:`, such as `node:sqlite`. The
 * methods of its classes are therefore patched as well.
 */
import nodeChild from 'node:child_process'
import nodeCrypto from 'node:crypto'
import nodeDgram from 'node:dgram'
import nodeDns from 'node:dns'
import nodeFs from 'node:fs'
import nodeInspector from 'node:inspector'
import nodeNet, { Socket } from 'node:net'
import nodeOs from 'node:os'
import perfHooks from 'node:perf_hooks'
import nodeUtil from 'node:util'
import nodeV8 from 'node:v8'
import nodeVm from 'node:vm'
import nodeThreads from 'node:worker_threads'
import nodeZlib from 'node:zlib'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'
import type { Patch } from './patch.ts'
import { findFunction } from './replace.ts'
import { withoutWarnings } from './without-warnings.ts'

/** Returns the description of the violation, or `undefined` if the call is allowed. */
type Describe = (args: readonly unknown[], self?: unknown) => string | undefined

const WRITE_FUNCTIONS = [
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
  'mkdtempDisposable',
  'mkstemp',
  'rmdir',
  'rm',
  'unlink',
  'chmod',
  'chown',
  'lchown',
  'utimes',
  'lutimes',
  'lchmod',
  'fchmod',
  'fchown',
  'ftruncate',
  'futimes',
] as const
const CHILD_PROCESS_FUNCTIONS = [
  'spawn',
  'exec',
  'execFile',
  'fork',
  'execSync',
  'execFileSync',
  'spawnSync',
] as const

const FILE_VIOLATION = 'wrote a real file'
const DATABASE_VIOLATION =
  'used a database in a real file (use `:memory:`, which does not survive a crash)'
const UDP_VIOLATION = 'used a UDP socket, which is not simulated (turn its client off)'
const CONNECTION_VIOLATION =
  'used a real connection that was opened outside the simulation (create its client in the process, or replace it with `replacements`)'
const DEBUGGER_VIOLATION = 'opened a real port for a debugger (start Node.js with `--inspect`)'

const DNS_QUERY = /^(?:resolve|reverse|lookupService)/
const DNS_VIOLATION = 'made a DNS query, which is not simulated (use `dns.lookup`)'

const MOCK_ADVICE = '(in a program, replace the module that does this with `mocks`)'
const PROCESS_VIOLATION = `started a real process ${MOCK_ADVICE}`
const THREAD_VIOLATION = `started a real thread ${MOCK_ADVICE}`
const NATIVE_VIOLATION = `called native code ${MOCK_ADVICE}`

const KEY_GENERATORS = [
  'generateKey',
  'generateKeySync',
  'generateKeyPair',
  'generateKeyPairSync',
  'generatePrime',
  'generatePrimeSync',
  'encapsulate',
]
const KEY_VIOLATION =
  'generated a key that the seed does not determine (use a fixed key, or make one from `randomBytes`)'

const PROFILER_VIOLATION = 'profiled the real process (turn the profiler off)'
const HOST_VIOLATION = 'changed the real process, which all simulated processes share'

/** Loads a module that Node.js may lack, without the warning that it is experimental, since it is only being patched. */
function loadQuietly(name: string): object | undefined {
  return withoutWarnings(() => process.getBuiltinModule(name))
}

/** Returns a patch for each forbidden API. */
export function forbiddenApiPatches(): readonly Patch[] {
  return [
    ...filePatches(),
    ...sqlitePatches(),
    ...networkPatches(),
    ...foreignCodePatches(),
    ...keyPatches(),
    ...realClockPatches(),
    ...hostPatches(),
  ]
}

function filePatches(): readonly Patch[] {
  const syncWrites = WRITE_FUNCTIONS.map((key) => `${key}Sync`)
  const zipFile: object | undefined = Reflect.get(nodeZlib, 'ZipFile')
  const vfs = loadQuietly('node:vfs')
  const vfsViolation = 'used a virtual file system, which is not simulated'
  const zipViolation = 'used a ZIP archive in a real file (use `ZipBuffer`)'
  return [
    ...forbid(nodeFs, [...WRITE_FUNCTIONS, ...syncWrites, 'createWriteStream'], FILE_VIOLATION),
    ...forbid(nodeFs.promises, WRITE_FUNCTIONS, FILE_VIOLATION),
    ...forbid(nodeFs, ['openSync'], ([path, flags]) => {
      if (/^\/dev\/u?random$/.test(String(path)))
        return `read ${String(path)} (use \`randomBytes\`)`
      return isReadOnly(flags) ? undefined : FILE_VIOLATION
    }),
    // The process would crash before it could close the file, and Node.js throws when it collects an open handle.
    ...[nodeFs, nodeFs.promises].flatMap((api) =>
      forbid(api, ['open', 'opendir'], ([, flags]) =>
        isReadOnly(flags)
          ? 'opened a real file (`readFile` and `readdir` are simulated)'
          : FILE_VIOLATION,
      ),
    ),
    ...forbid(
      nodeFs,
      ['createReadStream', 'openAsBlob', 'openAsBlobSync'],
      'streamed a real file (`readFile` is simulated)',
    ),
    ...forbid(zipFile, ['open', 'openSync'], zipViolation),
    ...forbid(nodeZlib, ['zipFiles'], zipViolation),
    ...forbid(nodeV8, ['writeHeapSnapshot'], FILE_VIOLATION),
    ...forbid(process.report, ['writeReport'], FILE_VIOLATION),
    // It needs a flag. Its files have real times, and a mount would outlast the process.
    ...forbid(vfs, ['create', 'VirtualFileSystem'], vfsViolation),
    ...forbid(findFunction(vfs, 'VirtualFileSystem')?.prototype, ['mount'], vfsViolation),
  ]
}

function sqlitePatches(): readonly Patch[] {
  const sqlite = process.getBuiltinModule('node:sqlite')
  // `--no-experimental-sqlite` removes it.
  if (sqlite === undefined) return []
  const { DatabaseSync } = sqlite
  const methods = ['exec', 'prepare', 'createTagStore', 'applyChangeset']
  return [
    ...forbid(sqlite, ['Database', 'DatabaseSync'], ([path]) =>
      /^$|:memory:|mode=memory/.test(String(path)) ? undefined : DATABASE_VIOLATION,
    ),
    ...forbid(DatabaseSync.prototype, methods, (_, database) =>
      database instanceof DatabaseSync && database.location() === null
        ? undefined
        : DATABASE_VIOLATION,
    ),
    ...forbid(DatabaseSync.prototype, ['loadExtension'], NATIVE_VIOLATION),
    ...forbid(sqlite, ['backup'], FILE_VIOLATION),
  ]
}

/** Blocks the ways to the real network that `../sockets` does not simulate. */
function networkPatches(): readonly Patch[] {
  return [
    ...forbid(nodeDgram, ['createSocket'], UDP_VIOLATION),
    // Using a socket that was opened before the simulation creates no asynchronous resource, so
    // `real-io-detector.ts` would not notice it.
    ...forbid(nodeDgram.Socket.prototype, ['bind', 'connect', 'send'], UDP_VIOLATION),
    ...forbid(Socket.prototype, ['write', 'end'], (_, socket) =>
      isRealConnection(socket) ? CONNECTION_VIOLATION : undefined,
    ),
    ...forbid(nodeNet, ['BoundSocket'], 'bound a real port (pass the port to `listen`)'),
    ...[nodeDns, nodeDns.promises].flatMap((api) => {
      const queries = Object.keys(api).filter((key) => DNS_QUERY.test(key))
      return [api, api.Resolver.prototype].flatMap((target) =>
        forbid(target, queries, DNS_VIOLATION),
      )
    }),
    ...forbid(nodeInspector, ['open'], DEBUGGER_VIOLATION),
    ...forbid(process.getBuiltinModule('node:inspector/promises'), ['open'], DEBUGGER_VIOLATION),
  ]
}

/** Blocks the ways to run code that no patch reaches. */
function foreignCodePatches(): readonly Patch[] {
  const ffi = loadQuietly('node:ffi')
  const lookups = ['getFunction', 'getFunctions', 'getSymbol', 'getSymbols', 'toFunction']
  return [
    ...forbid(nodeChild, CHILD_PROCESS_FUNCTIONS, PROCESS_VIOLATION),
    // `promisify(execFile)` and `cluster` hold the real functions, which all end in this method.
    ...forbid(nodeChild.ChildProcess.prototype, ['spawn'], PROCESS_VIOLATION),
    ...forbid(process, ['execve'], PROCESS_VIOLATION),
    ...forbid(nodeThreads, ['Worker', 'postMessageToThread'], THREAD_VIOLATION),
    ...forbid(process, ['dlopen'], (args) => `loaded the native addon ${addonName(args)}`),
    ...forbid(ffi, ['dlopen', 'dlsym', 'DynamicLibrary'], NATIVE_VIOLATION),
    ...forbid(findFunction(ffi, 'DynamicLibrary')?.prototype, lookups, NATIVE_VIOLATION),
    ...forbid(
      loadQuietly('node:wasi'),
      ['WASI'],
      `gave WebAssembly the real system ${MOCK_ADVICE}`,
    ),
  ]
}

/** OpenSSL draws these keys from its own generator, which cannot be seeded. */
function keyPatches(): readonly Patch[] {
  const { DiffieHellman, DiffieHellmanGroup } = nodeCrypto
  return [
    ...forbid(nodeCrypto, KEY_GENERATORS, KEY_VIOLATION),
    ...forbid(crypto.subtle, ['generateKey', 'encapsulateBits', 'encapsulateKey'], KEY_VIOLATION),
    ...forbid(nodeCrypto, ['createDiffieHellman', 'DiffieHellman'], ([primeOrLength]) =>
      typeof primeOrLength === 'number' ? KEY_VIOLATION : undefined,
    ),
    ...[DiffieHellman, DiffieHellmanGroup].flatMap(({ prototype }) =>
      forbid(prototype, ['generateKeys'], KEY_VIOLATION),
    ),
  ]
}

function describeClock(name: string, advice: string): string {
  return `used \`${name}\`, which follows the real clock (use ${advice})`
}

/** These functions use clocks and timers inside Node.js or V8, which cannot be replaced. */
function realClockPatches(): readonly Patch[] {
  return [
    ...['debounce', 'throttle'].flatMap((key) =>
      forbid(nodeUtil, [key], describeClock(`util.${key}`, '`setTimeout`, or a package that does')),
    ),
    ...forbid(
      Atomics,
      ['waitAsync'],
      describeClock('Atomics.waitAsync', 'a promise and `setTimeout`'),
    ),
    ...forbid(perfHooks, ['createSlidingWindowHistogram'], ([options]) =>
      Reflect.get(Object(options), 'chunkDuration') === undefined
        ? undefined
        : describeClock('chunkDuration', '`recordsPerChunk`'),
    ),
  ]
}

/** Blocks what inspects or changes the process in which the simulation runs. */
function hostPatches(): readonly Patch[] {
  const profilers = ['getHeapSnapshot', 'queryObjects', 'startCpuProfile', 'startHeapProfile']
  const identity = ['setuid', 'seteuid', 'setgid', 'setegid', 'setgroups', 'initgroups']
  return [
    ...forbid(nodeV8, profilers, PROFILER_VIOLATION),
    ...forbid(nodeVm, ['measureMemory'], PROFILER_VIOLATION),
    // A program has its own `chdir`.
    ...forbid(process, [...identity, 'chdir', 'reallyExit'], HOST_VIOLATION),
    ...forbid(nodeOs, ['setPriority'], HOST_VIOLATION),
  ]
}

/** An in-memory socket has no handle. The standard streams are sockets if they are piped. */
function isRealConnection(socket: unknown): boolean {
  if (socket === process.stdout || socket === process.stderr) return false
  return Boolean(Reflect.get(Object(socket), '_handle'))
}

/** True for `r` and `rs`, and for numeric flags that do not allow writing. */
export function isReadOnly(flags: unknown): boolean {
  const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = nodeFs.constants
  if (typeof flags === 'string') return !/[wa+]/.test(flags)
  return (Number(flags ?? 0) & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)) === 0
}

/** Patches functions or constructors so that they throw in a simulated process. It skips those that Node.js lacks. */
function forbid(
  target: object | undefined,
  keys: readonly string[],
  violation: string | Describe,
): readonly Patch[] {
  const describe = typeof violation === 'string' ? () => violation : violation
  return keys.flatMap((key) => {
    const original = findFunction(target, key)
    return target && original ? [{ target, key, value: guard(original, key, describe) }] : []
  })
}

function guard(original: Function, key: string, describe: Describe): Function {
  const assertAllowed = (args: readonly unknown[], self?: unknown): void => {
    const actor = currentExecutionContext()
    const violation = actor instanceof Incarnation ? describe(args, self) : undefined
    if (actor === undefined || violation === undefined) return
    const error = new Error(`${key} is not allowed in a simulated process.`)
    // Clients such as Stripe's ask for the system's name for a header, and can do without it.
    if (!(key === 'exec' && args[0] === 'uname -a')) actor.onUnsimulatedIo(violation, error.stack)
    throw error
  }
  return new Proxy(original, {
    apply: (real, self, args): unknown => {
      assertAllowed(args, self)
      return Reflect.apply(real, self, args)
    },
    construct: (real, args, newTarget): object => {
      assertAllowed(args)
      // `Reflect.construct` returns an object, although its type does not say so.
      return Reflect.construct(real, args, newTarget) as object
    },
  })
}

function addonName(args: readonly unknown[]): string {
  return String(args[1]).split('/').at(-1) ?? ''
}
