/**
 * Chooses among the files of several consoles.
 */
import { Storage } from './storage.ts'

/** Returns the file that read from an instance last. A file's own time changes when it is opened. */
export function findNewestStorage(files: readonly string[]): string | undefined {
  return files
    .map((file) => ({ file, atMs: readLastSeenAtMs(file) }))
    .toSorted((one, other) => other.atMs - one.atMs)[0]?.file
}

function readLastSeenAtMs(file: string): number {
  const storage = new Storage(file)
  try {
    return storage.number('select max(last_seen_at) from instance') ?? 0
  } finally {
    storage.close()
  }
}
