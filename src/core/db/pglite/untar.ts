/**
 * A minimal tar extractor that does not depend on a `tar` executable.
 *
 * PGlite can extract archives through its emulated file system, but that takes twice as long as the
 * whole database startup.
 *
 * Source: POSIX.1-1988 ustar, which uses 512-byte blocks, a header before each file, and octal
 * numbers.
 */
import { closeSync, mkdirSync, openSync, readSync, writeFileSync } from 'node:fs'
import { join, normalize } from 'node:path'

const BLOCK_BYTES = 512

/** A file or folder in an archive. */
interface Entry {
  readonly path: string
  readonly isFolder: boolean
  readonly bytes: number
}

/** Extracts `archive` into `folder`. @throws if an entry's path is outside the folder */
export function untar(archive: string, folder: string): void {
  const file = openSync(archive, 'r')
  try {
    let offset = 0
    for (;;) {
      const entry = parseHeader(readAt(file, offset, BLOCK_BYTES))
      if (entry === undefined) return
      offset += BLOCK_BYTES
      write(join(folder, entry.path), entry, () => readAt(file, offset, entry.bytes))
      offset += Math.ceil(entry.bytes / BLOCK_BYTES) * BLOCK_BYTES
    }
  } finally {
    closeSync(file)
  }
}

/** Returns the path and the contents of each file in an archive that is in memory. */
export function filesInArchive(archive: Buffer): [string, Buffer][] {
  const files: [string, Buffer][] = []
  let offset = 0
  for (;;) {
    const entry = parseHeader(archive.subarray(offset, offset + BLOCK_BYTES))
    if (entry === undefined) return files
    offset += BLOCK_BYTES
    if (!entry.isFolder) files.push([entry.path, archive.subarray(offset, offset + entry.bytes)])
    offset += Math.ceil(entry.bytes / BLOCK_BYTES) * BLOCK_BYTES
  }
}

function write(target: string, { isFolder }: Entry, content: () => Uint8Array): void {
  if (isFolder) mkdirSync(target, { recursive: true, mode: 0o700 })
  else writeFileSync(target, content(), { mode: 0o600 })
}

/** Parses a header block. Returns `undefined` for the empty block that ends the archive. */
function parseHeader(header: Buffer): Entry | undefined {
  const field = (from: number, to: number): string =>
    header.toString('utf8', from, to).split('\0')[0]?.trim() ?? ''
  const [name, prefix, type] = [field(0, 100), field(345, 500), field(156, 157)]
  if (name === '') return undefined
  const path = normalize(`./${prefix === '' ? name : `${prefix}/${name}`}`)
  if (path.startsWith('..'))
    throw new Error(`the archive contains a path outside the target folder: ${path}`)
  return { path, isFolder: type === '5', bytes: Number.parseInt(field(124, 136), 8) || 0 }
}

function readAt(file: number, offset: number, bytes: number): Buffer {
  const block = Buffer.alloc(bytes)
  readSync(file, block, 0, bytes, offset)
  return block
}
