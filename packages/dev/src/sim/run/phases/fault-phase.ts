/**
 * The fault phase: the workload runs, faults are injected, and the `always` checks run after commits.
 */
import { durationMs } from 'holdfast/internal'
import { startNemesis } from '../../cluster/nemesis.ts'
import { CLIENT } from '../../kernel/process.ts'
import type { RunControls } from '../driver.ts'
import { DEFAULT_DURATIONS, chooseFaultExtensionMs, FAULTS_WHILE_ASLEEP_MS } from './durations.ts'
import type { PhaseContext } from './phase-context.ts'

/** How often the fault phase checks whether the workload is asleep, in microseconds. */
const SLEEP_CHECK_US = 1_000_000

/** Starts the workload and the faults. Faults are still being injected when it returns. */
export async function runFaultPhase(context: PhaseContext): Promise<void> {
  const { assembly, loop, workload } = context
  const { seed, options, faults, rollout, cluster, features } = assembly
  const { driver } = options
  if (!loop.isPastTimeLimit) for (const feature of features) feature.begin?.()
  faults.begin()
  // The sweep injects only its own disturbance.
  if (driver === undefined) rollout.begin(cluster.services)
  else faults.heal()
  assembly.attach(driver?.(createControls(context)))
  workload.start()
  if (driver === undefined) startFaults(context)
  const isExplicit = options.faultDuration !== undefined
  await runWhileWorkloadIsActive(context, isExplicit ? Infinity : FAULTS_WHILE_ASLEEP_MS)
  const hasPlan = options.plan !== undefined
  await loop.runUntil(chooseFaultExtensionMs(seed, hasPlan), () => false)
}

function createControls({ assembly, loop, recovery }: PhaseContext): RunControls {
  const { workers, scheduler, faults, stubs, cluster, workflows, timers } = assembly
  return {
    system: workers.system,
    scheduler,
    faults,
    cluster,
    stubs,
    timers,
    databases: assembly.databases,
    stepEndings: workflows.endings,
    findUnfinishedWork: () => assembly.findUnfinishedWork(),
    skipIdleTime: (facts) => {
      if (assembly.findUnfinishedWork()?.pending.length === 0) recovery.skipNow(facts)
    },
    deploy: () => assembly.deploy(),
    stop: () => loop.stop(),
  }
}

/** Starts the nemesis, and the faults of each feature. */
export function startFaults({ assembly }: PhaseContext): void {
  const { seed, scheduler, faults, network, cluster, features, standbys } = assembly
  const { services, stubs, processes, servers, replicas } = cluster
  const all = [...services, ...stubs, ...processes.filter(({ name }) => name === CLIENT)]
  startNemesis({
    seed,
    scheduler,
    faults,
    network,
    crashable: [...services, ...stubs, ...features.flatMap((each) => each.crashable ?? [])],
    processes: all,
    clocks: [...all, ...[...servers.values()].map(({ wallClock }) => wallClock)],
    standbys,
    replicas,
  })
  for (const feature of features) feature.startFaults?.()
}

/**
 * Runs for at most `faultDuration`, until the workload finishes or has been asleep for
 * `asleepMs`.
 */
export async function runWhileWorkloadIsActive(
  { assembly, loop, workload }: PhaseContext,
  asleepMs: number,
): Promise<void> {
  const { options, scheduler } = assembly
  const { faultDuration = DEFAULT_DURATIONS.faultDuration, skipIdleTime } = options
  const untilUs = scheduler.nowUs + durationMs(faultDuration) * 1_000
  let activeAtUs = scheduler.nowUs
  do {
    const stepUs = Math.min(scheduler.nowUs + SLEEP_CHECK_US, untilUs)
    await loop.runUntilUs(stepUs, () => workload.isFinished)
    if (loop.isOver || workload.isFinished) return
    if (skipIdleTime === false || workload.state !== 'asleep') activeAtUs = scheduler.nowUs
  } while (scheduler.nowUs < untilUs && scheduler.nowUs - activeAtUs < asleepMs * 1_000)
}
