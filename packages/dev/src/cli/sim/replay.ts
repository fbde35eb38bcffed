/**
 * Implements `holdfast replay`, which reruns a seed or a repro token and prints every step.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import {
  chooseEngine,
  hashSources,
  isSweepToken,
  onFatalStall,
  parseReproToken,
  simulate,
} from '../../sim/index.ts'
import { useCache } from './cache.ts'
import { printEngineLimits } from './engine-limits.ts'
import { foldPolling } from './fold-polling.ts'
import { loadTarget } from './load-target.ts'
import { paint, print, printJson, reportFailure } from 'holdfast/internal'
import { withVersion } from '../project/revision.ts'
import { parseReplayArgument } from './replay-argument.ts'
import { sweepForCommand } from './sweep.ts'
import { printPassed } from './report.ts'

interface ReplayOptions {
  readonly json?: boolean
  /** The `git:REV` that was passed to `holdfast sim --previous-version` when the seed failed. */
  readonly previousVersion?: string
}

/** Replays a seed or a repro token, and exits with 1 if the run has a violation. */
export async function replay(
  seedOrToken: string,
  path: string,
  options: ReplayOptions,
): Promise<void> {
  onFatalStall((error) => reportFailure(error, options.json === true))
  if (options.previousVersion === undefined) return runReplay(seedOrToken, path, options)
  return withVersion(path, options.previousVersion, async (previousFolder) =>
    runReplay(seedOrToken, path, options, previousFolder),
  )
}

async function runReplay(
  seedOrToken: string,
  path: string,
  options: ReplayOptions,
  previousPath?: string,
): Promise<void> {
  const { system, scenario, folder } = await loadTarget(path, { previousPath })
  await useCache()
  if (isSweepToken(seedOrToken)) {
    const target = { system, scenario, folder, path, version: options.previousVersion }
    const swept = await sweepForCommand(target, {
      replay: seedOrToken,
      workers: 1,
      asJson: options.json === true,
    })
    return options.json ? printJson({ sweep: swept }) : undefined
  }
  await warnIfSourcesChanged(parseReproToken(seedOrToken)?.code, folder)
  const database = scenario.database ?? chooseEngine()
  const runOptions = { ...scenario, database, ...parseReplayArgument(seedOrToken), keepTrace: true }
  const result = await simulate(system, { ...runOptions, postgres: openPgliteMemory })
  if (result.unconfirmed.length > 0) process.exitCode = 3
  if (result.violations.length > 0) process.exitCode = 1
  if (options.json) return printJson(result)
  for (const line of foldPolling(result.trace ?? [])) print(line)
  for (const each of result.violations) print(`${paint('red', '✗')} ${each.check}  ${each.detail}`)
  for (const line of result.violations[0]?.evidence ?? []) print(`  ${line}`)
  printEngineLimits(result)
  if (result.violations.length > 0) print(paint('red', 'violation found'))
  else if (result.unconfirmed.length > 0) print(paint('yellow', 'inconclusive'))
  else printPassed(result)
}

/**
 * Warns if the sources have changed since the token was created, because the run may then pass or
 * fail differently.
 */
async function warnIfSourcesChanged(code: string | undefined, folder: string): Promise<void> {
  if (code === undefined) return
  const currentHash = await hashSources(folder)
  if (currentHash === code) return
  const warning = `the sources in ${folder} have changed since this token was created (hash ${code}, now ${currentHash}), so the failure may not reproduce`
  print(`${paint('yellow', '!', process.stderr)} ${warning}`, process.stderr)
}
