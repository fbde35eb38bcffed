/**
 * The files of an empty database for the simulation, made once on each machine.
 *
 * Intuition: `initdb` takes four seconds of the processor, and every process of a hunt would run it anew. Under
 * the clock and the chance of the simulation its result is the same to the bit, wherever it runs. So a copy of
 * an earlier one is as good, and unpacking that takes a tenth.
 *
 * Invariants:
 *   F1. A copy belongs to the version of PGlite and to the arguments that made it, and has its name only when it
 *       is whole.
 *   F2. Where it cannot be kept, it is made once in each process, and nothing else is different.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { pgliteManifest, pgliteVersion } from 'holdfast/internal'

/** Made or read by this process. */
const known = new Map<string, Promise<Blob>>()

/** The files that `make` gives for these arguments, or gave to an earlier process. */
export async function freshFiles(
  args: readonly string[],
  make: () => Promise<Blob>,
  folder: string = besidePackages(),
): Promise<Blob> {
  const path = join(folder, `pglite-${pgliteVersion()}${args.join('')}.tar`)
  const files = known.get(path) ?? readOrMade(path, make)
  known.set(path, files)
  return files
}

async function readOrMade(path: string, make: () => Promise<Blob>): Promise<Blob> {
  const kept = read(path)
  if (kept !== undefined) return new Blob([kept])
  const files = await make()
  write(path, new Uint8Array(await files.arrayBuffer()))
  return files
}

// All at once and not later: whoever boots a simulated database stands in virtual time.
function read(path: string): Uint8Array<ArrayBuffer> | undefined {
  try {
    return readFileSync(path)
  } catch {
    return undefined
  }
}

function write(path: string, bytes: Uint8Array): void {
  const partial = `${path}.${process.pid}.partial`
  try {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(partial, bytes)
    renameSync(partial, path)
  } catch {
    // F2: a folder that is read-only, or full, costs time and nothing else.
  }
}

/** Where build tools keep what they can make again. */
function besidePackages(): string {
  return fileURLToPath(new URL('../../.cache/holdfast/', pgliteManifest()))
}
