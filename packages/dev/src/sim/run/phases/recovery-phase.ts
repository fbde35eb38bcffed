/**
 * The recovery phase: faults stop, links heal and crashed processes are restarted.
 *
 * A live system then becomes quiescent within simulated minutes, and the final checks run. If it only waits for a distant
 * timer, the idle time is skipped, a short fault window opens around the timer, and recovery starts again.
 */
import { QUIESCENCE_CHECK_MS } from '../recovery/recovery.ts'
import { chooseIdlePeriodMs, FAULTS_AFTER_TIMER_MS, hasFaultWindow } from './durations.ts'
import { startFaults, runWhileWorkloadIsActive } from './fault-phase.ts'
import type { PhaseContext } from './phase-context.ts'

/**
 * The minimum age of a stuck request, in milliseconds. A long poll can be in flight for 30 seconds.
 */
const STUCK_MS_MIN = 30_000

/** Ends the faults, waits for the remaining work, and runs the final checks. */
export async function runRecoveryPhase(context: PhaseContext): Promise<void> {
  const { assembly, loop, recovery } = context
  const { seed, options, invariants, features, violations } = assembly
  heal(context)
  for (let nth = 1; ; nth += 1) {
    await recover(context)
    const wakeupUs = loop.isOver ? undefined : recovery.skipIfIdle(loop.endUs)
    if (wakeupUs === undefined || loop.isOver) break
    if (hasFaultWindow(seed, nth, options.plan !== undefined))
      await runFaultWindow(context, nth, wakeupUs)
  }
  // A polling process may have a transaction open right now, so give it time to finish.
  await loop.runUntil(
    QUIESCENCE_CHECK_MS.interval,
    () => assembly.findUnfinishedWork() !== undefined,
  )
  if (loop.isOver) return
  checkLiveness(context)
  for (const feature of features) feature.finish?.()
  if (!violations.isEmpty) return
  const failure = await invariants.runFinal()
  if (failure !== undefined) violations.reportCheck(failure.kind, failure)
}

function heal({ assembly, recovery }: PhaseContext): void {
  const { scheduler, faults, network, rollout, cluster } = assembly
  faults.heal()
  network.links.heal()
  scheduler.note('*', 'heal', `${faults.fired.length} faults injected`)
  recovery.onHeal()
  rollout.finish(cluster.services)
  for (const process of [...cluster.services, ...cluster.stubs]) process.start()
}

/** Runs until the system is quiescent, idle or out of time. */
async function recover({ assembly, loop, workload, recovery }: PhaseContext): Promise<void> {
  const { seed, options, scheduler } = assembly
  const isDone = (): boolean => recovery.isDone
  // Pending work is visible in Holdfast services, but unmodified programs need an idle period to
  // finish theirs.
  if (options.programs !== undefined && workload.state !== 'asleep')
    await loop.runUntil(chooseIdlePeriodMs(seed), isDone)
  recovery.begin()
  while (!loop.isOver && !isDone() && scheduler.nowUs < recovery.deadlineUs)
    await loop.runUntilUs(recovery.deadlineUs, isDone)
}

/** Injects faults until just after `wakeupUs`, and into the requests that follow. */
async function runFaultWindow(context: PhaseContext, nth: number, wakeupUs: number): Promise<void> {
  const { assembly, loop, workload } = context
  const { faults, cluster } = assembly
  faults.resume(nth)
  for (const server of cluster.servers.values()) server.renumber()
  startFaults(context)
  await loop.runUntilUs(wakeupUs + FAULTS_AFTER_TIMER_MS * 1_000, () => false)
  if (workload.state === 'running') await runWhileWorkloadIsActive(context, 1)
  heal(context)
}

function checkLiveness({ assembly, workload, recovery }: PhaseContext): void {
  const { scheduler, violations } = assembly
  const work = assembly.findUnfinishedWork(scheduler.nowUs - STUCK_MS_MIN * 1_000)
  const running = workload.isFinished ? [] : ['the workload is still running']
  const problems =
    work === undefined
      ? ['an open transaction']
      : [...work.dead, ...running, ...work.pending, ...recovery.describeTimers()]
  if (problems.length === 0) return
  const check = 'all work finishes after the faults stop'
  violations.report('liveness', check, problems.join('; '))
}
