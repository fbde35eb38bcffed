/**
 * Builds the failure report: confirms and shrinks the simplest violation, explains it, writes its
 * diagram and saves its seed.
 *
 * Starting a fresh process takes as long as many runs, so that is done while this one shrinks.
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openPgliteMemory } from '../../pglite/index.ts'
import { type System } from 'holdfast/internal'
import {
  appendCodeHash,
  hashSources,
  renderReport,
  type Scenario,
  selectDiagramSteps,
  selectSimplestViolation,
  type ShrinkResult,
  shrinkSimplest,
  STARTS_WITHOUT_FAULTS,
  summarizeFailure,
  type Violation,
} from '../../sim/index.ts'
import { confirm, type Confirmation, reproduce, unshrunkToken } from './confirm.ts'
import type { ScenarioPath } from './load-target.ts'
import type { Progress } from './progress.ts'
import { RESULTS_FOLDER, trySave, saveRegressionSeed } from './regressions.ts'

/** A violation after shrinking, with its explanation. */
export interface FailureReport {
  readonly violation: Violation
  readonly token: string
  readonly faults: readonly string[]
  /** True if every remaining fault was shown to be necessary. Otherwise fewer may be enough. */
  readonly isMinimal: boolean
  readonly summary: readonly string[]
  /** What a comparison has found. */
  readonly evidence: readonly string[]
  /** The path of the HTML report, or `undefined` if it was not written. */
  readonly file: string | undefined
}

/** The system and scenario that were simulated. */
export interface SimTarget extends ScenarioPath {
  readonly system: System
  readonly scenario: Scenario
  /** The folder that contains the sources. */
  readonly folder: string
  /** The value of `--previous-version`, if it was given. */
  readonly version: string | undefined
}

/** Returns the command that replays a repro token. */
export function formatReplayCommand(
  token: string,
  { path, version }: Pick<SimTarget, 'path' | 'version'>,
): string {
  const command = `holdfast replay ${token} ${path}`
  return version === undefined ? command : `${command} --previous-version ${version}`
}

/** How to follow and stop the work on a failure. */
export interface ReportControl {
  /** Ends the shrinking, after which the whole run is reported. */
  readonly signal: AbortSignal
  readonly progress: Progress
  /** True if the search has failed in its first seed. */
  readonly isFirstRun: boolean
  /** Called once, as soon as it is known which violations reproduce. */
  readonly onConfirmed: (confirmation: Confirmation) => void
}

const NOT_SHRUNK = {
  stopped: ['The run was not shrunk, because the command was interrupted.'],
  leak: [
    'The run was not shrunk, because repeated runs in one process differ from a run in a fresh process.',
    'If a package keeps state between runs, add it to `isolatedPackages` in the scenario.',
  ],
}

/**
 * Explains the simplest confirmed violation. The returned repro token has failed in a fresh
 * process.
 */
export async function buildFailureReport(
  target: SimTarget,
  violations: readonly Violation[],
  { signal, progress, onConfirmed, isFirstRun }: ReportControl,
): Promise<FailureReport | undefined> {
  const [mistake] = violations.filter(({ check }) => check === STARTS_WITHOUT_FAULTS)
  // It happens before the first request, so there is nothing to shrink. After another seed, leaked state could be the cause.
  if (mistake !== undefined && isFirstRun) {
    onConfirmed({ violations, leak: undefined })
    return reportUnshrunk(target, mistake, ['Correct the setup in the scenario, and run again.'])
  }
  const stop = new AbortController()
  const stopped = AbortSignal.any([signal, stop.signal])
  const shrinking = shrinkUntil(stopped, target, selectSimplestViolation(violations), progress)
  try {
    shrinking.catch(() => {})
    const confirmation = await confirm(target, violations)
    onConfirmed(confirmation)
    const chosen = selectSimplestViolation(confirmation.violations)
    if (chosen === undefined) return undefined
    // The shrinker runs many seeds in this process, so leaking state would mislead it.
    if (confirmation.leak !== undefined)
      return await reportUnshrunk(target, chosen, NOT_SHRUNK.leak)
    const shrunk = await shrinking
    if (signal.aborted) return await reportUnshrunk(target, chosen, NOT_SHRUNK.stopped)
    progress.status = 'confirming the shrunk run'
    const isConfirmed =
      shrunk !== undefined &&
      (shrunk.token === unshrunkToken(chosen, target) ||
        (await reproduce(target, shrunk.violation, shrunk.token)).isReproduced)
    return await (isConfirmed
      ? reportShrunk(target, shrunk)
      : reportUnshrunk(target, chosen, NOT_SHRUNK.leak))
  } finally {
    stop.abort()
    await Promise.allSettled([shrinking])
  }
}

async function shrinkUntil(
  signal: AbortSignal,
  { system, scenario }: SimTarget,
  violation: Violation | undefined,
  progress: Progress,
): Promise<ShrinkResult | undefined> {
  if (violation === undefined) return undefined
  const { seed, plan } = violation
  const count = progress.countRuns(`shrinking seed ${seed}`)
  const onRun = (): void => {
    count()
    signal.throwIfAborted()
  }
  const options = {
    ...scenario,
    seeds: [seed],
    postgres: openPgliteMemory,
    ...(plan && { plan }),
    onRun,
    signal,
  }
  return shrinkSimplest(system, options, violation).catch((error: unknown) => {
    if (!signal.aborted) throw error
    return undefined
  })
}

async function reportShrunk(target: SimTarget, shrunk: ShrinkResult): Promise<FailureReport> {
  const { faults, isMinimal, violation } = shrunk
  const token = appendCodeHash(shrunk.token, await hashSources(target.folder))
  const summary = summarizeFailure(shrunk)
  const file = join(RESULTS_FOLDER, `${violation.seed}.html`)
  const title = `${target.system.name}: ${violation.check}`
  const isSaved = await trySave(async () => {
    const replayCommand = formatReplayCommand(token, target)
    await writeFile(
      file,
      renderReport({ title, summary, replayCommand, ...selectDiagramSteps(shrunk) }),
    )
    await saveSeed(target, violation, token)
  })
  return {
    violation,
    token,
    faults,
    isMinimal,
    summary,
    evidence: shrunk.result.violations[0]?.evidence ?? [],
    file: isSaved ? file : undefined,
  }
}

async function reportUnshrunk(
  target: SimTarget,
  violation: Violation,
  reason: readonly string[],
): Promise<FailureReport> {
  const { check, detail, faults, evidence = [] } = violation
  const summary = [`“${check}” failed in a fresh process: ${detail}`, ...reason]
  const token = unshrunkToken(violation, target)
  await trySave(async () => saveSeed(target, violation, token))
  return {
    violation,
    token,
    faults,
    isMinimal: faults.length === 0,
    summary,
    evidence,
    file: undefined,
  }
}

/** A seed that needs a fault plan or a previous version would pass on its own, so it is not saved. */
async function saveSeed(
  { folder, system, scenario }: SimTarget,
  { seed, check, plan }: Violation,
  token: string,
): Promise<void> {
  if (plan === undefined && scenario.previousVersion === undefined)
    await saveRegressionSeed({ folder, scenario: system.name, seed, token, check })
}
