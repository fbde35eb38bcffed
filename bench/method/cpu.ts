/**
 * The clock of the benches: the processor's time of this process, with the threads that collect its garbage.
 *
 * Rejected: `process.threadCpuUsage`. Linux moves it once a tick, each 1 to 10 ms, so that a short window costs nothing.
 */

/** What this process has used so far, in µs. */
export function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
