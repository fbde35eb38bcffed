/**
 * Takes and restores snapshots of an idle PGlite by copying its WebAssembly memory and its files.
 *
 * The database runs in a byte array, so copying the array saves most of its state. The remaining
 * state is in Emscripten's in-memory file system: the files, the open descriptors and the inode
 * counter. Of the roughly 2,000 files, only those that changed are copied on a snapshot or restore.
 * Snapshots share the others.
 *
 * Invariants:
 *   restore-covers-everything-observable: While the database is idle (no running statement or open transaction),
 *     `restore` restores everything that a statement can observe: rows, sequences, transaction IDs, object IDs and the
 *     WAL position.
 *   snapshot-belongs-to-one-instance: A snapshot is valid only for the instance that it was taken from.
 *     `portable-snapshot.ts` moves one to another instance.
 *
 * This depends on the internals of PGlite 0.5 and Emscripten, so `snapshot.test.ts` checks
 * a restore on the installed version.
 */

/** A file, directory or device in Emscripten's in-memory file system. */
export interface FileNode {
  mode: number
  usedBytes: number
  /** The bytes of a file or the entries of a directory. */
  contents: ArrayBufferView | Record<string, FileNode> | null | undefined
  readonly stream_ops?: Operations
  readonly node_ops?: Operations
  [field: string]: unknown
}

type Operations = Record<string, ((subject: unknown, ...rest: unknown[]) => unknown) | undefined>

/** An open file descriptor. */
interface Stream {
  fd: number
  node: FileNode
  position: number
  flags: number
  shared?: Record<string, unknown>
}

/** The parts of Emscripten's file system that a snapshot uses. */
interface FileSystem {
  readonly root: FileNode
  readonly streams: (Stream | null | undefined)[]
  readonly nameTable: (FileNode | undefined)[]
  nextInode: number
  currentPath: string
}

/** The parts of PGlite's Emscripten module that a snapshot uses. */
export interface PgliteModule {
  readonly HEAPU8: Uint8Array
  readonly FS: FileSystem
}

/** The node properties that are copied in addition to the contents. */
const FIELDS = ['parent', 'id', 'name', 'mode', 'usedBytes', 'atime', 'mtime', 'ctime']

/** The operations that modify a node or the entries of a directory. */
const NODE_CHANGES = ['setattr', 'mknod', 'symlink', 'unlink', 'rmdir', 'rename']

/** The size of a WebAssembly memory page. */
const PAGE_BYTES = 64 * 1024
const EMPTY_PAGE = Buffer.alloc(PAGE_BYTES)
/** Memory beyond a run of zeros of this length is assumed never to have been used. */
const EMPTY_BYTES = 4 * 1024 * 1024
const IS_DIRECTORY = 0o040000

/** A run of nonzero memory pages. All memory between ranges is zero. */
export interface Range {
  readonly from: number
  readonly bytes: Uint8Array
}

interface NodeSnapshot {
  readonly node: FileNode
  readonly fields: readonly unknown[]
  readonly bytes: Uint8Array | undefined
  readonly entries: Record<string, FileNode> | undefined
}

/** Takes and restores snapshots of one PGlite instance. */
export class Snapshotter {
  readonly #module: PgliteModule
  /** The latest snapshot of each file and directory that has not changed since. */
  readonly #unchanged = new Map<unknown, NodeSnapshot>()

  constructor(module: PgliteModule) {
    this.#module = module
    this.#watchWrites()
  }

  /** Takes a snapshot. The database must be idle. */
  take(): Snapshot {
    const { HEAPU8, FS } = this.#module
    const memory = copyNonzeroRanges(HEAPU8)
    const nodes = listNodes(FS.root).map((node) => this.#unchanged.get(node) ?? snapshotNode(node))
    this.#remember(nodes)
    return new Snapshot(memory, nodes, FS)
  }

  /** Restores the database to the state in the snapshot. */
  restore(snapshot: Snapshot): void {
    const { HEAPU8, FS } = this.#module
    restoreMemory(HEAPU8, snapshot.memory)
    for (const each of snapshot.nodes) {
      if (this.#unchanged.get(each.node) !== each) restoreNode(each)
    }
    snapshot.restoreTables(FS)
    this.#remember(snapshot.nodes)
  }

  #remember(nodes: readonly NodeSnapshot[]): void {
    this.#unchanged.clear()
    for (const each of nodes) this.#unchanged.set(each.node, each)
  }

  /** Nodes of the same kind share an operations table, so each table is wrapped only once. */
  #watchWrites(): void {
    const watched = new Set<Operations>()
    const watch = (
      operations: Operations | undefined,
      names: readonly string[],
      getModifiedNodes: (...args: unknown[]) => unknown[],
    ): void => {
      if (operations === undefined || watched.has(operations)) return
      watched.add(operations)
      for (const name of names) this.#watch(operations, name, getModifiedNodes)
    }
    for (const { stream_ops: streamOperations, node_ops: nodeOperations } of listNodes(
      this.#module.FS.root,
    )) {
      // The first argument is the stream for a stream operation, and the node for a node operation.
      watch(streamOperations, ['write', 'allocate', 'msync'], (stream) => [(stream as Stream).node])
      // The subject is a node or its directory. A rename also modifies the destination directory.
      watch(nodeOperations, NODE_CHANGES, (node, other) => [
        node,
        (node as FileNode)['parent'],
        other,
      ])
    }
  }

  #watch(
    operations: Operations,
    name: string,
    getModifiedNodes: (...args: unknown[]) => unknown[],
  ): void {
    const original = operations[name]
    if (original === undefined) return
    const unchanged = this.#unchanged
    operations[name] = function watched(this: unknown, subject, ...rest): unknown {
      for (const each of getModifiedNodes(subject, ...rest)) unchanged.delete(each)
      return original.call(this, subject, ...rest)
    }
  }
}

/** A snapshot of memory and files. Only the `Snapshotter` that took it should read it. */
export class Snapshot {
  readonly memory: readonly Range[]
  readonly nodes: readonly NodeSnapshot[]
  /**
   * Each node's successor in the name hash table, which changes as other nodes are added and
   * removed.
   */
  readonly #nextNames: readonly unknown[]
  readonly #streams: readonly {
    readonly stream: Stream | null | undefined
    readonly saved: Stream | undefined
  }[]
  readonly #names: readonly (FileNode | undefined)[]
  readonly #nextInode: number
  readonly #currentPath: string

  constructor(memory: readonly Range[], nodes: readonly NodeSnapshot[], files: FileSystem) {
    this.memory = memory
    this.nodes = nodes
    this.#nextNames = nodes.map(({ node }) => node['name_next'])
    this.#streams = files.streams.map((stream) => ({ stream, saved: copyStream(stream) }))
    this.#names = files.nameTable.slice()
    this.#nextInode = files.nextInode
    this.#currentPath = files.currentPath
  }

  /** Restores the descriptors, the name table and the counters. */
  restoreTables(files: FileSystem): void {
    for (const [index, { node }] of this.nodes.entries()) node['name_next'] = this.#nextNames[index]
    files.streams.length = 0
    for (const { stream, saved } of this.#streams) {
      if (stream && saved) {
        const { shared, ...own } = saved
        Object.assign(stream, own)
        if (shared !== undefined) Object.assign(stream.shared ?? {}, shared)
      }
      files.streams.push(stream)
    }
    files.nameTable.length = 0
    for (const node of this.#names) files.nameTable.push(node)
    files.nextInode = this.#nextInode
    files.currentPath = this.#currentPath
  }
}

function copyStream(stream: Stream | null | undefined): Stream | undefined {
  if (!stream) return undefined
  const { fd, node, position, flags, shared } = stream
  return { fd, node, position, flags, ...(shared === undefined ? {} : { shared: { ...shared } }) }
}

function snapshotNode(node: FileNode): NodeSnapshot {
  const { contents } = node
  const isFile = ArrayBuffer.isView(contents)
  return {
    node,
    fields: FIELDS.map((field) => node[field]),
    bytes: isFile ? asBytes(contents).slice(0, node.usedBytes) : undefined,
    entries: contents && !isFile ? { ...contents } : undefined,
  }
}

function restoreNode({ node, fields, bytes, entries }: NodeSnapshot): void {
  for (const [index, field] of FIELDS.entries()) node[field] = fields[index]
  if (entries !== undefined) node.contents = { ...entries }
  else if (bytes !== undefined) restoreBytes(node, bytes)
}

function restoreBytes(node: FileNode, bytes: Uint8Array): void {
  const { contents } = node
  if (!ArrayBuffer.isView(contents) || contents.byteLength < bytes.length) {
    // Keep the array type that Emscripten uses, because signed and unsigned arrays return different
    // numbers for bytes above 127.
    node.contents =
      ArrayBuffer.isView(contents) && contents instanceof Int8Array
        ? new Int8Array(bytes)
        : bytes.slice()
    return
  }
  const current = asBytes(contents)
  current.set(bytes)
  current.fill(0, bytes.length)
}

function asBytes(view: ArrayBufferView): Uint8Array {
  return new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
}

function listNodes(root: FileNode): FileNode[] {
  const nodes = [root]
  for (const node of nodes) {
    const { contents } = node
    const isDirectory = (node.mode & 0o170000) === IS_DIRECTORY
    if (!isDirectory || !contents || ArrayBuffer.isView(contents)) continue
    nodes.push(...Object.values(contents).filter((each) => each !== node))
  }
  return nodes
}

/**
 * Copies the nonzero pages. They are less than half of the memory, because much of the stack is
 * never used.
 */
function copyNonzeroRanges(memory: Uint8Array): readonly Range[] {
  const ranges: Range[] = []
  let from = 0
  for (let at = 0; at <= memory.length; at += PAGE_BYTES) {
    if (at < memory.length && !isEmpty(memory, at)) continue
    if (at > from) ranges.push({ from, bytes: memory.slice(from, at) })
    from = at + PAGE_BYTES
  }
  return ranges
}

/** Copies the ranges back, and zeroes any pages that were written between or after them. */
export function restoreMemory(memory: Uint8Array, ranges: readonly Range[]): void {
  let end = 0
  for (const { from, bytes } of ranges) {
    zeroPages(memory, end, from)
    memory.set(bytes, from)
    end = from + bytes.length
  }
  zeroPages(memory, end, findUsedEnd(memory, end))
}

/**
 * Zeroes pages. It checks each page first, because reading costs half as much as writing and most
 * are still zero.
 */
function zeroPages(memory: Uint8Array, from: number, to: number): void {
  for (let at = from; at < to; at += PAGE_BYTES) {
    if (!isEmpty(memory, at)) memory.fill(0, at, at + PAGE_BYTES)
  }
}

/** Returns the byte offset at which used memory ends, searching upward from `from`. */
function findUsedEnd(memory: Uint8Array, from: number): number {
  let end = from
  for (let at = from; at < memory.length && at - end <= EMPTY_BYTES; at += PAGE_BYTES) {
    if (!isEmpty(memory, at)) end = at + PAGE_BYTES
  }
  return end
}

/** Compares the whole page at once, which is six times faster than checking each word. */
function isEmpty(memory: Uint8Array, at: number): boolean {
  return EMPTY_PAGE.equals(memory.subarray(at, at + PAGE_BYTES))
}
