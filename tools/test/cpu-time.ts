/** Measures the CPU time of a test process together with the servers and commands that it has started. */
import { readdirSync, readFileSync } from 'node:fs'

/** Linux reports CPU time in hundredths of a second. */
const TICK_MS = 10

/** The CPU time that this process has used so far. On Linux, it includes all descendants, running or ended. */
export function readCpuMs(): number {
  if (process.platform !== 'linux') {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000
  }
  const all = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap(readProcess)
  const sum = (processes: readonly ProcessTime[]): number =>
    processes.reduce(
      (total, { pid, ticks }) => total + ticks + sum(all.filter(({ parent }) => parent === pid)),
      0,
    )
  return sum(all.filter(({ pid }) => pid === String(process.pid))) * TICK_MS
}

interface ProcessTime {
  readonly pid: string
  readonly parent: string | undefined
  /** Includes the children that have ended. */
  readonly ticks: number
}

/** See proc_pid_stat(5). Returns nothing for a process that has just ended. */
function readProcess(pid: string): readonly ProcessTime[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const ticks = fields.slice(11, 15).reduce((total, field) => total + Number(field), 0)
    return [{ pid, parent: fields[1], ticks }]
  } catch {
    return []
  }
}
