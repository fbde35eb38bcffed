/**
 * Moves the state of an idle PGlite to another instance, possibly in another process, as plain data.
 *
 * Both instances must have started from the same base, bit for bit. The data is then the memory, the
 * files that differ from the base, and the open files.
 *
 * Invariant:
 *   grown-function-table-prevents-export: The memory may point into the WebAssembly function table, which is not
 *     exported. So nothing is exported if the table has grown since the base, as it does when a library is loaded.
 */
import { createHash } from 'node:crypto'
import { isUint8Array } from 'node:util/types'
import {
  type FileNode,
  type PgliteModule,
  type Range,
  restoreMemory,
  type Snapshot,
} from './snapshot.ts'

/** The further members of the Emscripten module that are used here. */
export interface PortableModule extends PgliteModule {
  addFunction(callback: () => void, signature: string): number
  removeFunction(index: number): void
  readonly FS: PgliteModule['FS'] & {
    getPath(node: FileNode): string
    analyzePath(path: string): { readonly exists: boolean }
    mkdir(path: string, mode: number): void
    writeFile(path: string, bytes: Uint8Array): void
    readdir(path: string): readonly string[]
    lstat(path: string): { readonly mode: number }
    isDir(mode: number): boolean
    unlink(path: string): void
    rmdir(path: string): void
    chmod(path: string, mode: number): void
    open(path: string, flags: number): { fd: number; position: number }
  }
}

/** The state of a database, relative to its base. */
export interface PortableSnapshot {
  readonly memory: readonly Range[]
  /** Each directory precedes its contents. */
  readonly files: readonly {
    readonly path: string
    readonly mode: number
    readonly contents: Uint8Array | readonly string[]
  }[]
  /** By descriptor. A device or pipe is `true`, because it is already open in the base. */
  readonly streams: readonly (OpenFile | boolean)[]
}

interface OpenFile {
  readonly path: string
  readonly flags: number
  readonly position: number
}

const FILE_TYPE = { mask: 0o170000, regular: 0o100000 }

/** Returns the index that the next entry of the function table would get. */
export function measureFunctionTable(module: PortableModule): number {
  const index = module.addFunction(() => {}, 'v')
  module.removeFunction(index)
  return index
}

/** Returns a hash of the memory of a snapshot. */
export function hashMemory({ memory }: Snapshot): string {
  const hash = createHash('sha1')
  for (const { from, bytes } of memory) hash.update(String(from)).update(bytes)
  return hash.digest('hex')
}

/** Exports the snapshot that has just been taken. Returns `undefined` if an open file was deleted. */
export function exportSnapshot(
  { FS }: PortableModule,
  snapshot: Snapshot,
  base: Snapshot,
): PortableSnapshot | undefined {
  const unchanged = new Set(base.nodes)
  const files = snapshot.nodes
    .filter((each) => !unchanged.has(each) && (each.entries !== undefined || isRegular(each.node)))
    .map(({ node, bytes, entries }) => ({
      path: FS.getPath(node),
      mode: node.mode,
      contents: entries === undefined ? (bytes ?? new Uint8Array()) : Object.keys(entries),
    }))
  const streams = Array.from(FS.streams, (stream) =>
    stream && isRegular(stream.node)
      ? { path: FS.getPath(stream.node), flags: stream.flags, position: stream.position }
      : Boolean(stream),
  )
  const linked = new Set(snapshot.nodes.map(({ node }) => node))
  const isDeleted = FS.streams.some(
    (each) => each && isRegular(each.node) && !linked.has(each.node),
  )
  return isDeleted ? undefined : { memory: snapshot.memory, files, streams }
}

/** Changes an instance that is in the state of the base. */
export function importSnapshot(
  module: PortableModule,
  { memory, files, streams }: PortableSnapshot,
): void {
  const { FS, HEAPU8 } = module
  for (const { path, mode, contents } of files) {
    // Under Jest, the array belongs to another realm.
    if (isUint8Array(contents)) FS.writeFile(path, contents)
    else if (FS.analyzePath(path).exists) removeOthers(module, path, new Set(contents))
    else FS.mkdir(path, mode)
    FS.chmod(path, mode)
  }
  const opened = streams.map((each, fd) => {
    if (typeof each === 'boolean') return each ? FS.streams[fd] : null
    return Object.assign(FS.open(each.path, each.flags), { fd, position: each.position })
  })
  // Emscripten's own descriptors have this type.
  FS.streams.splice(0, Infinity, ...(opened as typeof FS.streams))
  restoreMemory(HEAPU8, memory)
}

function removeOthers(module: PortableModule, folder: string, kept: ReadonlySet<string>): void {
  const { FS } = module
  for (const name of FS.readdir(folder)) {
    if (kept.has(name) || name === '.' || name === '..') continue
    const path = `${folder}/${name}`
    if (!FS.isDir(FS.lstat(path).mode)) FS.unlink(path)
    else {
      removeOthers(module, path, new Set())
      FS.rmdir(path)
    }
  }
}

function isRegular({ mode }: FileNode): boolean {
  return (mode & FILE_TYPE.mask) === FILE_TYPE.regular
}
