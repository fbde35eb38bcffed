/**
 * A minimal tar extractor that does not depend on a `tar` executable.
 *
 * PGlite can extract archives through its emulated file system, but that takes twice as long as the
 * whole database startup.
 *
 * Source: POSIX.1-1988 ustar, which uses 512-byte blocks, a header before each file, and octal
 * numbers.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, normalize } from 'node:path'

const BLOCK_BYTES = 512

interface Header {
  readonly path: string
  readonly isFolder: boolean
  readonly bytes: number
}

/** Extracts `archive` into `folder`. @throws if an entry's path is outside the folder */
export function untar(archive: Buffer, folder: string): void {
  for (const [{ path, isFolder }, content] of readEntries(archive)) {
    if (isFolder) mkdirSync(join(folder, path), { recursive: true, mode: 0o700 })
    else writeFileSync(join(folder, path), content, { mode: 0o600 })
  }
}

/** Returns the path and the contents of each file. The contents are views of the archive. */
export function filesInArchive(archive: Buffer): [string, Buffer][] {
  return readEntries(archive)
    .filter(([{ isFolder }]) => !isFolder)
    .map(([{ path }, content]) => [path, content])
}

function readEntries(archive: Buffer): [Header, Buffer][] {
  const entries: [Header, Buffer][] = []
  let offset = 0
  for (;;) {
    const header = parseHeader(archive.subarray(offset, offset + BLOCK_BYTES))
    if (header === undefined) return entries
    offset += BLOCK_BYTES
    entries.push([header, archive.subarray(offset, offset + header.bytes)])
    offset += Math.ceil(header.bytes / BLOCK_BYTES) * BLOCK_BYTES
  }
}

/** Parses a header block. Returns `undefined` for the empty block that ends the archive. */
function parseHeader(header: Buffer): Header | undefined {
  const field = (from: number, to: number): string =>
    header.toString('utf8', from, to).split('\0')[0]?.trim() ?? ''
  const [name, prefix, type] = [field(0, 100), field(345, 500), field(156, 157)]
  if (name === '') return undefined
  const path = normalize(`./${prefix === '' ? name : `${prefix}/${name}`}`)
  if (path.startsWith('..'))
    throw new Error(`the archive contains a path outside the target folder: ${path}`)
  return { path, isFolder: type === '5', bytes: Number.parseInt(field(124, 136), 8) || 0 }
}
