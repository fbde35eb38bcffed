/**
 * Builds the failure report: shrinks the simplest violation, explains it, writes its diagram and
 * saves its seed.
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openPgliteMemory } from '../../pglite/index.ts'
import type { System } from 'holdfast/internal'
import {
  renderReport,
  appendCodeHash,
  selectDiagramSteps,
  type Scenario,
  shrinkSimplest,
  selectSimplestViolation,
  type SimulateOptionsWithEngine,
  summarizeFailure,
  type Violation,
} from '../../sim/index.ts'
import { hashSources } from './source-hash.ts'
import { type Confirmation, reproduce, type ScenarioPath, unshrunkToken } from './confirm.ts'
import { RESULTS_FOLDER, trySave, saveRegressionSeed } from './regressions.ts'

/** A violation after shrinking, with its explanation. */
export interface FailureReport {
  readonly violation: Violation
  readonly token: string
  readonly faults: readonly string[]
  /** True if every remaining fault was shown to be necessary. Otherwise fewer may be enough. */
  readonly isMinimal: boolean
  readonly summary: readonly string[]
  /** The path of the HTML report, or `undefined` if it was not written. */
  readonly file: string | undefined
}

/** Returns the options that simulate a scenario with these seeds on PGlite. */
export function toSimulateOptions(
  scenario: Scenario,
  seeds: readonly number[],
): SimulateOptionsWithEngine {
  return { ...scenario, seeds, postgres: openPgliteMemory }
}

/** The system and scenario that were simulated. */
interface SimTarget extends ScenarioPath {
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
  return `holdfast replay ${token} ${path}${version === undefined ? '' : ` --previous-version ${version}`}`
}

/**
 * Explains the simplest confirmed violation. The returned repro token has failed in a fresh
 * process.
 */
export async function buildFailureReport(
  { system, scenario, folder, ...source }: SimTarget,
  { violations, leak }: Confirmation,
): Promise<FailureReport | undefined> {
  const chosen = selectSimplestViolation(violations)
  if (chosen === undefined) return undefined
  const { plan } = chosen
  const options = {
    ...toSimulateOptions(scenario, [chosen.seed]),
    ...(plan === undefined ? {} : { plan }),
  }
  const saveSeed = async ({ seed, check }: Violation, token: string): Promise<void> => {
    // A seed that needs a fault plan or a previous version would pass on its own, so it is not
    // saved.
    if (plan === undefined && scenario.previousVersion === undefined)
      await saveRegressionSeed({ folder, scenario: system.name, seed, token, check })
  }
  // The shrinker runs many seeds in this process, so leaking state would mislead it.
  const shrunk = leak === undefined ? await shrinkSimplest(system, options, chosen) : undefined
  const rerun = shrunk && (await reproduce(source, shrunk.violation, shrunk.token))
  if (shrunk === undefined || rerun?.isReproduced !== true) {
    const report = buildUnshrunkReport(chosen)
    await trySave(async () => saveSeed(chosen, report.token))
    return report
  }
  const { faults, isMinimal, violation } = shrunk
  const token = appendCodeHash(shrunk.token, await hashSources(folder))
  const { seed, check } = violation
  const summary = summarizeFailure(shrunk)
  const file = join(RESULTS_FOLDER, `${seed}.html`)
  const title = `${system.name}: ${check}`
  const isSaved = await trySave(async () => {
    const replayCommand = formatReplayCommand(token, source)
    await writeFile(
      file,
      renderReport({ title, summary, replayCommand, ...selectDiagramSteps(shrunk) }),
    )
    await saveSeed(violation, token)
  })
  return { violation, token, faults, isMinimal, summary, file: isSaved ? file : undefined }
}

function buildUnshrunkReport(violation: Violation): FailureReport {
  const { check, detail, faults } = violation
  const summary = [
    `“${check}” failed, and failed again in a fresh process: ${detail}`,
    'The run was not shrunk, because repeated runs in one process differ from a run in a fresh process.',
    'If a package keeps state between runs, add it to `isolatedPackages` in the scenario.',
  ]
  const token = unshrunkToken(violation)
  return { violation, token, faults, isMinimal: faults.length === 0, summary, file: undefined }
}
