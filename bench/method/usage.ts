/** Reads the CPU time and memory usage of the current process. */
import type { Sample } from './benchmark.ts'

/** The number of bytes in a mebibyte. */
export const MIB = 1_048_576

/** Returns the CPU time of all threads, including garbage collection, in microseconds. */
export function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

/** Returns heap and resident memory in bytes. Collects garbage first if Node runs with `--expose-gc`. */
export function memoryUsage(): Sample {
  globalThis.gc?.()
  const { heapUsed, rss } = process.memoryUsage()
  return { heapUsed, rss }
}
