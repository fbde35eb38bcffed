/**
 * A program's own `node:fs`, on its private disk and relative to its working directory.
 *
 * Every operation is done synchronously. The callback, promise and stream APIs deliver the result
 * one simulated millisecond later, so no real I/O is ever pending.
 */
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import { promisify } from 'node:util'
import { isError } from 'holdfast/internal'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { IO_DURATION_MS, reportIfPipe } from '../patch/deterministic-io.ts'
import { isReadOnly } from '../patch/forbidden-apis.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { PrivateDisk } from './private-disk.ts'
import { copyWith } from './process-object.ts'

type Callable = (...args: readonly unknown[]) => unknown
type Functions = Readonly<Record<string, Callable>>

/** How each function uses its leading path arguments: it reads (`r`) or writes (`w`) each. */
const PATH_USES: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries({
    r: 'access exists lstat readFile readdir readlink realpath stat statfs open',
    w: 'appendFile chmod chown lchown lutimes mkdir mkdtemp mkstemp rm rmdir truncate unlink utimes writeFile',
    rw: 'copyFile cp',
    ww: 'rename link',
    '': 'close fchmod fchown fdatasync fstat fsync ftruncate futimes read readv write writev glob',
  }).flatMap(([uses, names]) => names.split(' ').map((name) => [name, uses])),
)

/** The callbacks of these functions also receive the buffer, and their promises name both. */
const COUNT_NAMES: Readonly<Record<string, readonly [string, string]>> = {
  read: ['bytesRead', 'buffer'],
  readv: ['bytesRead', 'buffers'],
  write: ['bytesWritten', 'buffer'],
  writev: ['bytesWritten', 'buffers'],
}

/** Creates the module for an incarnation. Its disk is deleted when the incarnation ends. */
export function createFileSystem(actor: Incarnation, cwd: () => string): typeof fs {
  const disk = new PrivateDisk(cwd)
  actor.onCrash(() => runOutsideSimulation(() => disk.dispose()))
  const call = (name: string, args: readonly unknown[]): unknown =>
    callSync(actor, disk, name, args)
  const sync = mapNames((name) => [`${name}Sync`, (...args) => call(name, args)])
  const callbacks = mapNames((name) => [name, toCallbackFunction(actor, name, call)])
  const promised = mapNames((name) => [name, promisify(callbacks[name] as Callable)])
  for (const each of [sync['realpathSync'], callbacks['realpath']])
    Object.assign(each ?? {}, { native: each })
  const streams = createStreams(callbacks)
  const open = async (...args: readonly unknown[]): Promise<object> =>
    createFileHandle(await promised['open']?.(...args), promised, streams)
  const mkstemp = async (...args: readonly unknown[]): Promise<object> => {
    const { path, fd }: Record<string, unknown> = Object(await promised['mkstemp']?.(...args))
    return { path, handle: createFileHandle(fd, promised, streams) }
  }
  const mkdtempDisposable = async (prefix: unknown): Promise<object> => {
    const path = await promised['mkdtemp']?.(prefix)
    const absolute = disk.toAbsolute(path)
    const remove = async (): Promise<unknown> => promised['rm']?.(absolute, RECURSIVELY)
    return { path, remove, [Symbol.asyncDispose]: remove }
  }
  const mkdtempDisposableSync = (prefix: unknown): object => {
    const path = call('mkdtemp', [prefix])
    const absolute = disk.toAbsolute(path)
    const remove = (): unknown => call('rm', [absolute, RECURSIVELY])
    return { path, remove, [Symbol.dispose]: remove }
  }
  const promises = copyWith(fs.promises, {
    ...promised,
    open,
    mkstemp,
    mkdtempDisposable,
    glob: fs.promises.glob,
  })
  Object.assign(promises, {
    async *glob(...args: readonly unknown[]) {
      yield* (await promised['glob']?.(...args)) as readonly unknown[] // It returns the matches.
    },
  })
  return copyWith(fs, {
    ...sync,
    ...callbacks,
    ...streams,
    ...createBlobFunctions(call),
    ...WATCH_FUNCTIONS,
    Utf8Stream: createUtf8Stream({ ...sync, ...callbacks }),
    mkdtempDisposableSync,
    promises,
  })
}

const RECURSIVELY = { recursive: true, force: true }

/** The blobs of Node.js read the host's file later, on the thread pool. */
function createBlobFunctions(call: (name: string, args: readonly unknown[]) => unknown): Functions {
  const openAsBlobSync: Callable = (path, options) =>
    new Blob([Object(call('readFile', [path]))], Object(options))
  return { openAsBlobSync, openAsBlob: async (...args) => openAsBlobSync(...args) }
}

/** This class also accepts the functions to use as an option. */
function createUtf8Stream(functions: Functions): typeof fs.Utf8Stream {
  return class Utf8Stream extends fs.Utf8Stream {
    constructor(options: fs.Utf8StreamOptions = {}) {
      super({ ...options, fs: { ...functions, ...options.fs } })
    }
  }
}

/** A watcher never reports a change, since the host's files do not change during a run. */
const WATCH_FUNCTIONS = { watch: createWatcher, watchFile: createWatcher, unwatchFile: () => {} }

function createWatcher(): EventEmitter {
  const watcher = new EventEmitter()
  return Object.assign(watcher, { close: () => {}, ref: () => watcher, unref: () => watcher })
}

function callSync(
  actor: Incarnation,
  disk: PrivateDisk,
  name: string,
  args: readonly unknown[],
): unknown {
  const real = Reflect.get(fs, `${name}Sync`) as Callable // Every listed name has this variant.
  const [first] = args
  if (name === 'readFile' || name === 'open') reportIfPipe(actor, first)
  if (actor.isDead) throw new Error('The process has ended.')
  if (first === 1 || first === 2) return useOutput(name, args)
  if (name === 'mkdtemp' || name === 'mkstemp') {
    const path = `${String(first)}${Buffer.from(actor.world.random.bytes(3)).toString('hex')}`
    if (name === 'mkstemp') return { path, fd: callSync(actor, disk, 'open', [path, 'wx+', 0o600]) }
    callSync(actor, disk, 'mkdir', [path, 0o700])
    return path
  }
  const nowMs = Date.now()
  return runOutsideSimulation(() => {
    try {
      return callOnDisk(disk, { name, real, nowMs }, args)
    } catch (error) {
      if (isError(error)) error.message = disk.hideRoot(error.message)
      throw error
    }
  })
}

/** Writes to standard output go to the trace, and nothing else may touch the host's descriptor. */
function useOutput(name: string, args: readonly unknown[]): unknown {
  if (name === 'fstat') return fs.statSync(import.meta.filename)
  const chunks = name === 'writev' && Array.isArray(args[1]) ? [1, Buffer.concat(args[1])] : args
  return /^(?:write|append)/.test(name) ? Reflect.apply(fs.writeSync, fs, chunks) : undefined
}

function callOnDisk(
  disk: PrivateDisk,
  { name, real, nowMs }: { readonly name: string; readonly real: Callable; readonly nowMs: number },
  args: readonly unknown[],
): unknown {
  const [first, second] = args
  const opened = typeof first === 'number' ? disk.descriptors.get(first) : undefined
  // The other descriptors belong to the host or to another process. Standard input is empty.
  if (first === 0 && name.startsWith('read')) return name === 'readFile' ? '' : 0
  if (typeof first === 'number' && opened === undefined)
    throw Object.assign(new Error(`EBADF: bad file descriptor, ${name}`), { code: 'EBADF' })
  // These calls work on a read-only descriptor, and would change the host's file.
  if (opened !== undefined && /^f(?:chmod|chown|utimes)$/.test(name)) {
    const byPath = Reflect.get(fs, `${name.slice(1)}Sync`) as Callable // It has both forms.
    return byPath(disk.forWriting(disk.hideRoot(opened)), ...args.slice(1))
  }
  if (name === 'glob') return real(first, { cwd: disk.toAbsolute('.'), ...Object(second) })
  const uses = name === 'open' && !isReadOnly(second) ? 'w' : (PATH_USES[name] ?? '')
  const mapped = args.map((arg, index) => {
    const isPath = typeof arg === 'string' || arg instanceof URL || Buffer.isBuffer(arg)
    if (!isPath || index >= uses.length) return arg
    return uses[index] === 'w' ? disk.forWriting(arg) : disk.forReading(arg)
  })
  const layers = name === 'readdir' ? disk.findLayers(first) : []
  if (layers.length > 1) return mergeListings(layers.map((each) => real(each, second)))
  const result = real(...mapped)
  const path = opened ?? String(mapped[Math.max(0, uses.length - 1)])
  if (uses.includes('w') || name.startsWith('write')) disk.touch(path, nowMs)
  disk.hideHostState(path, result)
  if (name === 'open') disk.descriptors.set(Number(result), path)
  if (name === 'close') disk.descriptors.delete(Number(first))
  return typeof result === 'string' && name !== 'readFile' ? disk.hideRoot(result) : result
}

function mergeListings(listings: readonly unknown[]): readonly unknown[] {
  const byName = new Map(listings.flat().map((entry) => [nameOf(entry), entry]))
  return [...byName.keys()].toSorted().map((name) => byName.get(name))
}

function toCallbackFunction(
  actor: Incarnation,
  name: string,
  call: (name: string, args: readonly unknown[]) => unknown,
): Callable {
  const run = (args: readonly unknown[]): readonly unknown[] => {
    try {
      const result = call(name, args)
      return name === 'exists'
        ? [result]
        : [null, result, ...(name in COUNT_NAMES ? [args[1]] : [])]
    } catch (error) {
      return [error]
    }
  }
  const withCallback: Callable = (...args) => {
    const callback = args.at(-1)
    if (actor.isDead) return
    const hasCallback = typeof callback === 'function'
    const results = run(hasCallback ? args.slice(0, -1) : args)
    if (hasCallback)
      actor.programTimers.after(IO_DURATION_MS, () => Reflect.apply(callback, undefined, results))
  }
  const [count, buffer] = COUNT_NAMES[name] ?? []
  const promised = async (...args: readonly unknown[]): Promise<unknown> => {
    const results = await new Promise<readonly unknown[]>((resolve) => {
      withCallback(...args, (...all: readonly unknown[]) => resolve(all))
    })
    if (name === 'exists') return results[0]
    if (results[0] instanceof Error) throw results[0]
    return count && buffer ? { [count]: results[1], [buffer]: results[2] } : results[1]
  }
  return Object.defineProperty(withCallback, promisify.custom, {
    value: promised,
    configurable: true,
  })
}

/** The stream classes of Node.js accept the functions to use as an option. */
function createStreams(callbacks: Functions): Functions {
  const wrap = (Stream: typeof fs.ReadStream | typeof fs.WriteStream): Callable =>
    Object.assign(
      function (this: unknown, path: unknown, options: unknown): unknown {
        const given: unknown = typeof options === 'string' ? { encoding: options } : options
        return Reflect.apply(Stream, this, [path, { fs: callbacks, ...Object(given) }]) ?? this
      },
      { prototype: Stream.prototype },
    )
  const [ReadStream, WriteStream] = [wrap(fs.ReadStream), wrap(fs.WriteStream)]
  return {
    ReadStream,
    WriteStream,
    FileReadStream: ReadStream,
    FileWriteStream: WriteStream,
    createReadStream: ReadStream,
    createWriteStream: WriteStream,
  }
}

const HANDLE_METHODS = [
  'appendFile',
  'close',
  'read',
  'readFile',
  'readv',
  'write',
  'writeFile',
  'writev',
]
const DESCRIPTOR_METHODS = ['chmod', 'datasync', 'stat', 'sync', 'truncate', 'utimes']

function createFileHandle(fd: unknown, promised: Functions, streams: Functions): object {
  const bind =
    (name: string): Callable =>
    (...args) =>
      promised[name]?.(fd, ...args)
  const stream =
    (name: string): Callable =>
    (options) =>
      streams[name]?.('', { ...Object(options), fd })
  return {
    fd,
    ...Object.fromEntries(HANDLE_METHODS.map((name) => [name, bind(name)])),
    ...Object.fromEntries(DESCRIPTOR_METHODS.map((name) => [name, bind(`f${name}`)])),
    createReadStream: stream('ReadStream'),
    createWriteStream: stream('WriteStream'),
    [Symbol.asyncDispose]: bind('close'),
  }
}

function mapNames(create: (name: string) => readonly [string, Callable]): Functions {
  return Object.fromEntries(Object.keys(PATH_USES).map(create))
}

function nameOf(entry: unknown): string {
  return String(entry instanceof fs.Dirent ? entry.name : entry)
}
