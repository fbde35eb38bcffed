/**
 * Sweeps the flows of a scenario file in worker processes.
 */
import { availableParallelism } from 'node:os'
import { afterUnref, nodeClock, print } from 'holdfast/internal'
import { openPgliteMemory } from '../../pglite/index.ts'
import {
  countDisturbances,
  createSweeper,
  formatProgress,
  formatSweep,
  runSweep,
  type SweepControl,
  type Sweeper,
  type SweepProgress,
  type SweepResult,
} from '../../sim/index.ts'
import { formatReplayCommand, type SimTarget } from './failure-report.ts'
import { runInterruptibly } from './interruptible.ts'
import type { ScenarioPath } from './load-target.ts'
import type { Progress } from './progress.ts'
import { Worker } from './workers.ts'

/** Each worker repeats the undisturbed runs and has its own databases, so more would gain little. */
const WORKERS_DEFAULT_MAX = 16

/** @throws HF_CONFIG_INVALID (effect none) if the scenario cannot be loaded, or has no flow. */
export async function sweepInWorkers(
  source: ScenarioPath,
  control: SweepControl & { readonly workers?: number | undefined },
): Promise<SweepResult> {
  const { signal = new AbortController().signal, replay } = control
  const count = control.workers ?? Math.min(availableParallelism(), WORKERS_DEFAULT_MAX)
  const first = new Worker(source)
  const others = Array.from(
    { length: replay === undefined ? count - 1 : 0 },
    () => new Worker(source),
  )
  const toSweeper = (worker: Worker): Sweeper => ({
    describe: async () => worker.sweep('describe', [], signal),
    survey: async (task) => worker.sweep('survey', [task], signal),
    run: async (task, id) => worker.sweep('run', [task, id], signal),
  })
  try {
    return await runSweep([toSweeper(first), ...others.map(toSweeper)], control)
  } finally {
    for (const worker of [first, ...others]) worker.end()
  }
}

/** The flags of `holdfast sim` and `holdfast replay` that apply to a sweep. */
export interface SweepFlags extends Pick<SweepControl, 'flow' | 'replay'> {
  readonly workers: number
  readonly strict?: boolean | undefined
  readonly durationMs?: number | undefined
  readonly asJson: boolean
  readonly progress?: Progress
}

/** Sweeps for a command, and prints the report unless JSON is wanted. The exit code is 1 after a finding. */
export async function sweepForCommand(target: SimTarget, flags: SweepFlags): Promise<SweepResult> {
  const { durationMs, progress, workers } = flags
  let startedMs = nodeClock.monotonicMs()
  let announced = 0
  const onProgress = (state: SweepProgress): void => {
    for (const { flow, detail } of state.findings.slice(announced)) {
      progress?.clear()
      print(`Found in '${flow}': ${detail}`, process.stderr)
    }
    announced = state.findings.length
    // The start takes as long as many disturbances, and would inflate the estimate.
    if (state.done <= 1) startedMs = nodeClock.monotonicMs()
    if (progress) progress.status = formatProgress(state, nodeClock.monotonicMs() - startedMs)
  }
  let signal: AbortSignal | undefined
  const result = await runInterruptibly(async (stop) => {
    signal = stop.signal
    const control = { flow: flags.flow, replay: flags.replay, workers, onProgress, signal }
    if (durationMs !== undefined) afterUnref(durationMs, () => stop.abort())
    if (workers > 1) return sweepInWorkers(target, control)
    const options = { ...target.scenario, postgres: openPgliteMemory }
    return runSweep([createSweeper(target.system, options, stop.signal)], control)
  })
  progress?.clear()
  if (!flags.asJson) print(formatSweep(result, (token) => formatReplayCommand(token, target)))
  const isInconclusive =
    flags.strict === true || signal?.aborted === true || countDisturbances(result).run === 0
  if (result.findings.length > 0) process.exitCode = 1
  else if (isInconclusive && result.unchecked.length > 0) process.exitCode ??= 3
  return result
}
