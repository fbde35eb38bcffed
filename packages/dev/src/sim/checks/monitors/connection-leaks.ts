/**
 * Detects database connections that a program checks out of its pool and never releases.
 *
 * Such a leak is usually on an error path, and exhausting the pool can take days, far longer than a
 * run. After the recovery phase, however, a program has no reason to hold a connection that it
 * acquired while serving requests.
 *
 * Invariants:
 *   early-connections-are-not-leaks: Connections acquired before the workload started are not leaks. Neither is a
 *     single connection, which may belong to a leader or be opened lazily and shared.
 */
import type { DatabaseServer } from '../../database/server.ts'
import type { Process } from '../../kernel/process.ts'
import type { MonitorViolation } from '../../kernel/monitor.ts'

/** The number of connections that a process may hold on purpose. */
const HELD_CONNECTIONS_MAX = 1

/** Connections acquired this soon after a process starts are not leaks, in microseconds. */
const STARTUP_US = 2_000_000

/** A polling process is assumed to use its connections more often than this, in milliseconds. */
const UNUSED_MS = 15_000

/**
 * Finds a process that holds unused connections acquired after `sinceUs`. `wait` advances the
 * simulation.
 */
export async function findConnectionLeak(
  processes: readonly Process[],
  servers: ReadonlyMap<string, DatabaseServer>,
  { sinceUs, wait }: { readonly sinceUs: number; readonly wait: (ms: number) => Promise<void> },
): Promise<MonitorViolation | undefined> {
  const countHeld = (process: Process, unusedMs: number): number => {
    const { alive } = process
    if (alive === undefined) return 0
    const bounds = { sinceUs: Math.max(sinceUs, alive.startedAtUs + STARTUP_US), unusedMs }
    const counts = [...servers.values()].map((each) => each.countUnusedConnections(alive, bounds))
    return counts.reduce((sum, each) => sum + each, 0)
  }
  if (!processes.some((each) => countHeld(each, 0) > HELD_CONNECTIONS_MAX)) return undefined
  await wait(UNUSED_MS)
  const leaking = processes.find((each) => countHeld(each, UNUSED_MS) > HELD_CONNECTIONS_MAX)
  if (leaking === undefined) return undefined
  return {
    edge: leaking.service,
    check: 'a service releases the connections that it acquires',
    detail: `${leaking.name} still holds ${countHeld(leaking, UNUSED_MS)} unused connections that it acquired while serving requests`,
  }
}
