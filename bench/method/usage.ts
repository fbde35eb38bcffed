/** Reads the CPU time of the current process. */

/** The number of bytes in a mebibyte. */
export const MIB = 1_048_576

/** Returns the CPU time of all threads, including garbage collection, in microseconds. */
export function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
