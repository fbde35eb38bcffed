/**
 * Copies a server's files to memory and back. No backend may be running meanwhile.
 *
 * A file that this class has read or written gets the modification time 0. So any other time shows
 * that PostgreSQL has changed the file, and only those files are copied.
 */
import fs from 'node:fs'
import type { Owner } from './programs.ts'

// Captured before the simulation replaces them.
const { chownSync, lstatSync, mkdirSync, readdirSync, readFileSync } = fs
const { rmSync, utimesSync, writeFileSync } = fs

/** The contents of a folder by name. Snapshots share the buffers of unchanged files. */
export type Files = ReadonlyMap<string, Files | Uint8Array>

/** Files that belong to one run of the server, which creates them again. */
const TRANSIENT = /^(?:postmaster\.|pg_internal\.init|mmap\.|\.s\.PGSQL|holdfast_)/

const NO_FILES: Files = new Map()

/** The files of one server. */
export class DataDirectory {
  readonly path: string
  readonly #owner: Owner | undefined
  #known = NO_FILES

  constructor(path: string, owner: Owner | undefined) {
    this.path = path
    this.#owner = owner
    this.#createFolder(path)
  }

  read(): Files {
    return (this.#known = readFolder(this.path, this.#known))
  }

  /** The server must not be running. */
  write(files: Files): void {
    this.#writeFolder(this.path, files, this.#known)
    this.#known = files
  }

  /** Creates a file that the server can read. */
  create(path: string, bytes: Uint8Array): void {
    writeFileSync(path, bytes, { mode: 0o600 })
    this.#giveToOwner(path)
    utimesSync(path, 0, 0)
  }

  #writeFolder(folder: string, wanted: Files, known: Files): void {
    const present = new Set(readdirSync(folder))
    for (const name of present)
      if (!wanted.has(name)) rmSync(`${folder}/${name}`, { recursive: true, force: true })
    for (const [name, contents] of wanted) {
      const path = `${folder}/${name}`
      if (contents instanceof Uint8Array) {
        if (!present.has(name) || known.get(name) !== contents || isChanged(path))
          this.create(path, contents)
        continue
      }
      if (!present.has(name)) this.#createFolder(path)
      this.#writeFolder(path, contents, toFiles(known.get(name)))
    }
  }

  #createFolder(path: string): void {
    mkdirSync(path, { mode: 0o700 })
    this.#giveToOwner(path)
  }

  #giveToOwner(path: string): void {
    if (this.#owner !== undefined) chownSync(path, this.#owner.uid, this.#owner.gid)
  }
}

/** Like `Files`, with `null` for a file that is the same as in the base. */
export type Changes = ReadonlyMap<string, Changes | Uint8Array | null>

/** Leaves out the contents that `files` shares with `base`. */
export function listChanges(files: Files, base: Files): Changes {
  return new Map(
    Array.from(files, ([name, contents]): [string, Changes | Uint8Array | null] => {
      const before = base.get(name)
      if (!(contents instanceof Uint8Array)) return [name, listChanges(contents, toFiles(before))]
      return [name, contents === before ? null : contents]
    }),
  )
}

/** Reverses `listChanges`. */
export function applyChanges(changes: Changes, base: Files): Files {
  return new Map(
    Array.from(changes, ([name, change]) => {
      const before = base.get(name) ?? NO_FILES
      if (change === null) return [name, before]
      return [name, change instanceof Uint8Array ? change : applyChanges(change, toFiles(before))]
    }),
  )
}

function readFolder(folder: string, known: Files): Files {
  const files = new Map<string, Files | Uint8Array>()
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    if (TRANSIENT.test(entry.name)) continue
    const path = `${folder}/${entry.name}`
    const before = known.get(entry.name)
    if (entry.isDirectory()) files.set(entry.name, readFolder(path, toFiles(before)))
    else if (before !== undefined && !isChanged(path)) files.set(entry.name, before)
    else {
      files.set(entry.name, readFileSync(path))
      utimesSync(path, 0, 0)
    }
  }
  return files
}

function isChanged(path: string): boolean {
  return lstatSync(path).mtimeMs !== 0
}

function toFiles(contents: Files | Uint8Array | undefined): Files {
  return contents === undefined || contents instanceof Uint8Array ? NO_FILES : contents
}
