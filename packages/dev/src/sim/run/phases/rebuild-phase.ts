/**
 * The rebuild phase: builds each projection again from its events, and compares the result with its tables.
 */
import type { PhaseContext } from './phase-context.ts'

/** The time that one rebuild of a projection may take, in ms. */
const REBUILD_MS_MAX = 60_000

/** Reports a projection whose rebuild differs. By default, a run that had faults is not checked. */
export async function runRebuildPhase({ assembly, loop }: PhaseContext): Promise<void> {
  const { system, options, faults, cluster, rebuilds, timers, engineLimits, violations } = assembly
  const { allow, rebuildsProjections = faults.fired.length === 0 } = options
  if (!rebuildsProjections) return
  const isCurrent = (): boolean =>
    assembly.findUnfinishedWork() !== undefined &&
    !timers.list().some(({ name }) => name.startsWith('projection '))
  const catchUp = async (isDone: () => boolean): Promise<boolean> => {
    await loop.runUntil(REBUILD_MS_MAX, () => isDone() && isCurrent())
    return !loop.isOver && isDone() && isCurrent()
  }
  const found = await rebuilds.check({
    system,
    cluster,
    databases: assembly.databases,
    limits: engineLimits,
    allow,
    catchUp,
  })
  if (found !== undefined) violations.report('comparison', found.check, found.detail, found)
}
