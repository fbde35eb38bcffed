/**
 * Measures the CPU time of the servers that a subject uses, such as PostgreSQL, so that work which moves from Node
 * into a server is still counted. It reads `/proc`, so other systems than Linux report only Node's time.
 */
import { existsSync, readFileSync } from 'node:fs'
import { type Metric, type Sample, valueOf } from './benchmark.ts'

/** Linux reports these times in hundredths of a second, whatever its timer frequency. */
const TICK_US = 10_000
const READ_ATTEMPTS_MAX = 100

/** Whether this system reports the CPU time of other processes. */
export const canReadServerCpu: boolean =
  existsSync('/proc/self/schedstat') && existsSync('/proc/thread-self/children')

/** Returns the metrics that `measureCpu` reports. `servers` names the processes other than Node. */
export function cpuMetrics(operation: string, servers = 'PostgreSQL'): readonly Metric[] {
  const unit = `µs of CPU per ${operation}`
  return [
    { name: 'totalUs', unit: `${unit}, Node plus ${servers}`, better: 'lower' },
    { name: 'cpuUs', unit: `${unit}, Node`, better: 'lower' },
    { name: 'serverUs', unit: `${unit}, ${servers}`, better: 'lower' },
  ]
}

/**
 * Runs `work`, which reports the `count` of its operations and the `cpuUs` that Node spent on all of them. Returns
 * that sample, with the `cpuMetrics` per operation.
 */
export async function measureCpu(
  servers: readonly { readonly pid: number }[],
  work: () => Promise<Sample>,
): Promise<Sample> {
  const read = (): number => servers.reduce((sum, { pid }) => sum + readServerCpuUs(pid), 0)
  const beforeUs = canReadServerCpu ? read() : undefined
  const sample = await work()
  const count = valueOf(sample, 'count')
  const cpuUs = valueOf(sample, 'cpuUs') / count
  if (beforeUs === undefined) return { ...sample, cpuUs }
  const serverUs = (read() - beforeUs) / count
  return { ...sample, cpuUs, serverUs, totalUs: cpuUs + serverUs }
}

/**
 * Returns the CPU time of a process with all of its threads, and of its children, including those that have ended.
 * The children must have one thread each, as PostgreSQL's do.
 */
export function readServerCpuUs(pid: number): number {
  const listChildren = (): string => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
  for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt += 1) {
    const children = listChildren()
    const times = [readOwnAndEndedUs(pid), ...(children.match(/\d+/g) ?? []).map(readChildUs)]
    // A child that ended meanwhile has moved its time to the parent, and may have been missed.
    if (listChildren() === children) return times.reduce((sum, us) => sum + us)
  }
  throw new Error(
    `The children of process ${pid} changed during each of ${READ_ATTEMPTS_MAX} reads.`,
  )
}

/** Adds `utime`, `stime`, `cutime` and `cstime`. See proc_pid_stat(5). */
function readOwnAndEndedUs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const fieldsAfterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return fieldsAfterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * TICK_US, 0)
}

/** Reads nanoseconds, because ticks are too coarse for a short sample of many processes. */
function readChildUs(pid: string): number {
  try {
    return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10) / 1_000
  } catch {
    // The child has ended, which the caller notices.
    return 0
  }
}
