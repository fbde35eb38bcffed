/**
 * The shutdown phase: stops every service, as a deploy does, and checks for leaked resources.
 */
import { findConnectionLeak } from '../../checks/monitors/connection-leaks.ts'
import { ShutdownCheck } from '../../checks/monitors/shutdown-leaks.ts'
import { STOP_MS_MAX } from './durations.ts'
import type { PhaseContext } from './phase-context.ts'

/** Reports the first leak. `faultsStartedAtUs` is the virtual time at which the fault phase began. */
export async function runShutdownPhase(
  { assembly, loop }: PhaseContext,
  faultsStartedAtUs: number,
): Promise<void> {
  const { scheduler, network, cluster, violations } = assembly
  if (!violations.isEmpty) return
  const { servers, services } = cluster
  const wait = async (ms: number): Promise<void> => loop.runUntil(ms, () => false)
  const leak = await findConnectionLeak(services, servers, {
    sinceUs: faultsStartedAtUs,
    wait,
  })
  if (leak !== undefined && !loop.isPastTimeLimit) return violations.reportMonitor(leak)
  const resources = { scheduler, network, servers }
  const shutdown = new ShutdownCheck(cluster.listRunning(), resources)
  await loop.runUntil(STOP_MS_MAX, () => shutdown.isDone)
  const { violation } = shutdown
  if (violation !== undefined && !loop.isPastTimeLimit && violations.isEmpty)
    violations.reportMonitor(violation)
}
