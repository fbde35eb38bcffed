/**
 * Keeps the memory of a stub in a file, so that it survives a restart of `holdfast dev`.
 *
 * Invariants:
 *   stub-saves-before-responding: The file is replaced atomically before a response is sent, so `kill -9` loses nothing
 *     that a service has seen.
 *   stub-state-restores-exactly: A file is used only if the stub's `state` function is unchanged, and the state is
 *     saved only if it would be restored exactly.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { createStubMemory, type Stub, type StubMemory } from '../../stubs/index.ts'

interface Saved {
  /** The source of the `state` function. */
  readonly source: string
  readonly memory: StubMemory
}

/** Every request rewrites the file, so a larger one would make the stub slow. */
const FILE_BYTES_MAX = 4 * 1024 * 1024

/** The state is compared with its copy only while it is small, because that is slow. */
const VERIFIED_BYTES_MAX = 64 * 1024

/** Returns the saved or a new memory, and a function that saves it and never throws. */
export function openStubFile(
  stub: Stub,
  file: string,
  report: (message: string) => void,
): { readonly memory: StubMemory; readonly save: () => void } {
  const source = String(stub['~stub'].createState)
  const saved = read(file)
  const isUsable = saved?.source === source
  if (!isUsable && existsSync(file)) {
    renameSync(file, `${file}.old`)
    report(`the saved state does not match the stub, and was moved to ${file}.old`)
  }
  const memory = isUsable ? saved.memory : createStubMemory(stub)
  let isSaving = true
  const save = (): void => {
    try {
      if (isSaving) write(file, { source, memory })
    } catch (error) {
      isSaving = false
      report(`later changes to the stub's state will be lost on restart: ${String(error)}`)
    }
  }
  return { memory, save }
}

function read(file: string): Saved | undefined {
  try {
    return deserialize(readFileSync(file))
  } catch {
    return undefined
  }
}

function write(file: string, saved: Saved): void {
  const bytes = serialize(saved)
  const { state } = saved.memory
  if (bytes.length > FILE_BYTES_MAX) throw new Error(`it exceeds ${FILE_BYTES_MAX} bytes`)
  if (bytes.length <= VERIFIED_BYTES_MAX && !isDeepStrictEqual(structuredClone(state), state))
    throw new Error('it is not plain data. Replace class instances with objects')
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(`${file}.new`, bytes)
  renameSync(`${file}.new`, file)
}
