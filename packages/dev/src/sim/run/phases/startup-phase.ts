/**
 * The startup phase: starts every process, and waits until all of them are ready.
 */
import { STARTS_WITHOUT_FAULTS } from '../../checks/violation.ts'
import { STARTS_MAX } from '../assembly.ts'
import { BOOT_MS_MAX } from './durations.ts'
import type { PhaseContext } from './phase-context.ts'

/** Starts the services and the stubs. Returns false after a violation, such as a process that does not start. */
export async function runStartupPhase({ assembly, loop }: PhaseContext): Promise<boolean> {
  const { cluster, features, failures, violations } = assembly
  for (const process of [...cluster.services, ...cluster.stubs]) process.start()
  const isReady = (): boolean =>
    cluster.describeUnavailable().length === 0 && !features.some(({ isStarting }) => isStarting)
  const isFailing = (): boolean =>
    cluster.services.some((each) => !each.alive && each.incarnationCount >= STARTS_MAX)
  await loop.runUntil(BOOT_MS_MAX, () => isReady() || isFailing())
  const down = cluster.describeUnavailable()
  if (down.length > 0 && !loop.isOver) {
    violations.report(
      'start',
      failures.hasFaultFired
        ? 'every service starts again after a crash in its first start'
        : STARTS_WITHOUT_FAULTS,
      down.join('; '),
    )
  }
  return violations.isEmpty
}
