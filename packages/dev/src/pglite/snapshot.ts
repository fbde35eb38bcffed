/**
 * A picture of a PGlite at rest, and the way back to it: its WebAssembly memory and its files.
 *
 * Intuition: a database that runs in a byte array is saved by copying the array. What PostgreSQL
 * remembers outside of it are the files of Emscripten's in-memory file system, its open descriptors and
 * its inode counter. Of the files, some two thousand, only those that were touched since are copied, into a
 * picture as well as back: the others stand in every picture, once.
 *
 * Invariants:
 *   S1. At rest (no statement running, no transaction) `restore` gives back every bit that a statement
 *       can see: rows, sequences, transaction ids, object ids, the position of the log.
 *   S2. A picture belongs to the instance that it was taken of.
 *
 * Depends on the insides of PGlite 0.5 and Emscripten; whoever uses it compares two restores first.
 */

/** A file, directory or device of Emscripten's in-memory file system. */
interface FileNode {
  mode: number
  usedBytes: number
  /** Bytes of a file, names of a directory. */
  contents: ArrayBufferView | Record<string, FileNode> | null | undefined
  readonly stream_ops?: Operations
  readonly node_ops?: Operations
  [field: string]: unknown
}

type Operations = Record<string, ((subject: unknown, ...rest: unknown[]) => unknown) | undefined>

/** An open descriptor. */
interface Stream {
  fd: number
  node: FileNode
  position: number
  flags: number
  shared?: Record<string, unknown>
}

/** Emscripten's file system, as far as a picture needs it. */
interface FileSystem {
  readonly root: FileNode
  readonly streams: (Stream | null | undefined)[]
  readonly nameTable: (FileNode | undefined)[]
  nextInode: number
  currentPath: string
}

/** The module of a PGlite, as far as a picture needs it. */
export interface PgliteModule {
  readonly HEAPU8: Uint8Array
  readonly FS: FileSystem
}

/** What of a node is copied besides its contents. */
const FIELDS = ['parent', 'id', 'name', 'mode', 'usedBytes', 'atime', 'mtime', 'ctime']

/** Operations that change a node, or the names in a directory. */
const NODE_CHANGES = ['setattr', 'mknod', 'symlink', 'unlink', 'rmdir', 'rename']

/** WebAssembly's memory is a whole number of pages. */
const PAGE_BYTES = 64 * 1024
const EMPTY_PAGE = Buffer.alloc(PAGE_BYTES)
/** Beyond so much that is empty memory was never used. */
const EMPTY_BYTES = 4 * 1024 * 1024
const IS_DIRECTORY = 0o040000

/** A part of the memory that is not empty, in whole pages. Between two of them everything is zero. */
interface Range {
  readonly from: number
  readonly bytes: Uint8Array
}

interface NodePicture {
  readonly node: FileNode
  readonly fields: readonly unknown[]
  readonly bytes: Uint8Array | undefined
  readonly entries: Record<string, FileNode> | undefined
}

/** Takes pictures of one PGlite and restores them. */
export class Camera {
  readonly #module: PgliteModule
  /** What each file and directory is like, as long as it has not been changed. */
  readonly #unchanged = new Map<unknown, NodePicture>()

  constructor(module: PgliteModule) {
    this.#module = module
    this.#watchWrites()
  }

  /** Takes a picture. The database must be at rest. */
  take(): Picture {
    const { HEAPU8, FS } = this.#module
    const memory = rangesOf(HEAPU8)
    const nodes = nodesBelow(FS.root).map((node) => this.#unchanged.get(node) ?? pictureOf(node))
    this.#remember(nodes)
    return new Picture(memory, nodes, FS)
  }

  /** Makes everything as it was when the picture was taken. */
  restore(picture: Picture): void {
    const { HEAPU8, FS } = this.#module
    restoreMemory(HEAPU8, picture.memory)
    for (const each of picture.nodes) {
      if (this.#unchanged.get(each.node) !== each) restoreNode(each)
    }
    picture.restoreTables(FS)
    this.#remember(picture.nodes)
  }

  #remember(nodes: readonly NodePicture[]): void {
    this.#unchanged.clear()
    for (const each of nodes) this.#unchanged.set(each.node, each)
  }

  /** Nodes of one kind share their operations, so each is wrapped once. */
  #watchWrites(): void {
    const watched = new Set<Operations>()
    const watch = (
      operations: Operations | undefined,
      names: readonly string[],
      written: (...of: unknown[]) => unknown[],
    ): void => {
      if (operations === undefined || watched.has(operations)) return
      watched.add(operations)
      for (const name of names) this.#watch(operations, name, written)
    }
    for (const { stream_ops: ofStreams, node_ops: ofNodes } of nodesBelow(this.#module.FS.root)) {
      // The first argument of a stream's operation is the stream, of a node's operation the node.
      watch(ofStreams, ['write', 'allocate', 'msync'], (stream) => [(stream as Stream).node])
      // A node, or the directory of a name; what is moved leaves one directory for another.
      watch(ofNodes, NODE_CHANGES, (node, other) => [node, (node as FileNode)['parent'], other])
    }
  }

  #watch(operations: Operations, name: string, written: (...of: unknown[]) => unknown[]): void {
    const original = operations[name]
    if (original === undefined) return
    const unchanged = this.#unchanged
    operations[name] = function watched(this: unknown, subject, ...rest): unknown {
      for (const each of written(subject, ...rest)) unchanged.delete(each)
      return original.call(this, subject, ...rest)
    }
  }
}

/** One picture. Opaque to everybody but the camera that took it. */
export class Picture {
  readonly memory: readonly Range[]
  readonly nodes: readonly NodePicture[]
  /** Of each node the next one in the table of names, which changes when others come and go. */
  readonly #nextNames: readonly unknown[]
  readonly #streams: readonly {
    readonly stream: Stream | null | undefined
    readonly was: Stream | undefined
  }[]
  readonly #names: readonly (FileNode | undefined)[]
  readonly #nextInode: number
  readonly #currentPath: string

  constructor(memory: readonly Range[], nodes: readonly NodePicture[], files: FileSystem) {
    this.memory = memory
    this.nodes = nodes
    this.#nextNames = nodes.map(({ node }) => node['name_next'])
    this.#streams = files.streams.map((stream) => ({ stream, was: copyOf(stream) }))
    this.#names = files.nameTable.slice()
    this.#nextInode = files.nextInode
    this.#currentPath = files.currentPath
  }

  /** Puts descriptors, names and counters back. */
  restoreTables(files: FileSystem): void {
    for (const [index, { node }] of this.nodes.entries()) node['name_next'] = this.#nextNames[index]
    files.streams.length = 0
    for (const { stream, was } of this.#streams) {
      if (stream && was) {
        const { shared, ...own } = was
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

function copyOf(stream: Stream | null | undefined): Stream | undefined {
  if (!stream) return undefined
  const { fd, node, position, flags, shared } = stream
  return { fd, node, position, flags, ...(shared === undefined ? {} : { shared: { ...shared } }) }
}

function pictureOf(node: FileNode): NodePicture {
  const { contents } = node
  const isFile = ArrayBuffer.isView(contents)
  return {
    node,
    fields: FIELDS.map((field) => node[field]),
    bytes: isFile ? bytesOf(contents).slice(0, node.usedBytes) : undefined,
    entries: contents && !isFile ? { ...contents } : undefined,
  }
}

function restoreNode({ node, fields, bytes, entries }: NodePicture): void {
  for (const [index, field] of FIELDS.entries()) node[field] = fields[index]
  if (entries !== undefined) node.contents = { ...entries }
  else if (bytes !== undefined) restoreBytes(node, bytes)
}

function restoreBytes(node: FileNode, bytes: Uint8Array): void {
  const { contents } = node
  if (!ArrayBuffer.isView(contents) || contents.byteLength < bytes.length) {
    // Emscripten's own kind of array; a plain one would sort negative bytes differently.
    node.contents =
      ArrayBuffer.isView(contents) && contents instanceof Int8Array
        ? new Int8Array(bytes)
        : bytes.slice()
    return
  }
  const present = bytesOf(contents)
  present.set(bytes)
  present.fill(0, bytes.length)
}

function bytesOf(view: ArrayBufferView): Uint8Array {
  return new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
}

function nodesBelow(root: FileNode): FileNode[] {
  const found = [root]
  for (const node of found) {
    const { contents } = node
    const isDirectory = (node.mode & 0o170000) === IS_DIRECTORY
    if (!isDirectory || !contents || ArrayBuffer.isView(contents)) continue
    found.push(...Object.values(contents).filter((each) => each !== node))
  }
  return found
}

/** What of the memory is not empty: less than half, since a stack has room that is never used. */
function rangesOf(memory: Uint8Array): readonly Range[] {
  const ranges: Range[] = []
  let from = 0
  for (let at = 0; at <= memory.length; at += PAGE_BYTES) {
    if (at < memory.length && !isEmpty(memory, at)) continue
    if (at > from) ranges.push({ from, bytes: memory.slice(from, at) })
    from = at + PAGE_BYTES
  }
  return ranges
}

/** Copies the ranges back, and empties what was written between and behind them. */
function restoreMemory(memory: Uint8Array, ranges: readonly Range[]): void {
  let end = 0
  for (const { from, bytes } of ranges) {
    empty(memory, end, from)
    memory.set(bytes, from)
    end = from + bytes.length
  }
  empty(memory, end, nextUnused(memory, end))
}

/** To look costs half of what writing costs, and most pages that were empty still are. */
function empty(memory: Uint8Array, from: number, to: number): void {
  for (let at = from; at < to; at += PAGE_BYTES) {
    if (!isEmpty(memory, at)) memory.fill(0, at, at + PAGE_BYTES)
  }
}

/** Where the memory that was used since ends, looking up from `from`, in bytes. */
function nextUnused(memory: Uint8Array, from: number): number {
  let end = from
  for (let at = from; at < memory.length && at - end <= EMPTY_BYTES; at += PAGE_BYTES) {
    if (!isEmpty(memory, at)) end = at + PAGE_BYTES
  }
  return end
}

/** One comparison for a page: to look at each word takes six times as long. */
function isEmpty(memory: Uint8Array, at: number): boolean {
  return EMPTY_PAGE.equals(memory.subarray(at, at + PAGE_BYTES))
}
