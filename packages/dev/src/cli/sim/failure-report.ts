/**
 * What becomes of the first violation: it is shrunk, told in three sentences, drawn, and written down.
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openPgliteMemory } from '../../pglite/index.ts'
import type { System } from 'holdfast/internal'
import {
  drawn,
  ofCode,
  pictured,
  type Scenario,
  shrinkSimplest,
  simplest,
  type SimulateWith,
  storyOf,
  type Violation,
} from '../../sim/index.ts'
import { printOfCode } from './source-hash.ts'
import { type Confirmation, reproduce, type ScenarioPath, unshrunkToken } from './confirm.ts'
import { FOUND_FOLDER, keep, remember } from './regressions.ts'

/** A violation after shrinking. */
export interface Told {
  readonly violation: Violation
  readonly token: string
  readonly faults: readonly string[]
  /** True if each of the faults was shown to be needed. Otherwise fewer may be enough. */
  readonly isMinimal: boolean
  readonly story: readonly string[]
  /** The HTML file; `undefined` if it could not be written. */
  readonly file: string | undefined
}

/** The scenario in these worlds, over PGlite. */
export function withEngine(scenario: Scenario, seeds: readonly number[]): SimulateWith {
  return { ...scenario, seeds, postgres: openPgliteMemory }
}

/** What was hunted. */
interface Hunted extends ScenarioPath {
  readonly system: System
  readonly scenario: Scenario
  /** Where its sources lie. */
  readonly folder: string
  /** The version that took part, if any did. */
  readonly version: string | undefined
}

/** The command that runs a shrunk seed again. */
export function replayOf(
  token: string,
  { path, version }: Pick<Hunted, 'path' | 'version'>,
): string {
  return `holdfast replay ${token} ${path}${version === undefined ? '' : ` --with ${version}`}`
}

/** Explains the simplest of the confirmed violations. The token it returns has failed in a fresh process. */
export async function toldOf(
  { system, scenario, folder, ...named }: Hunted,
  { violations, leak }: Confirmation,
): Promise<Told | undefined> {
  const listed = simplest(violations)
  if (listed === undefined) return undefined
  const { plan } = listed
  const options = {
    ...withEngine(scenario, [listed.seed]),
    ...(plan === undefined ? {} : { plan }),
  }
  const rememberSeed = async ({ seed, check }: Violation, token: string): Promise<void> => {
    // Without the plan or the older version, the seed would pass.
    if (plan === undefined && scenario.older === undefined)
      await remember({ folder, scenario: system.name, seed, token, check })
  }
  // The shrinker runs many seeds in this process, so leaking state would mislead it.
  const shrunk = leak === undefined ? await shrinkSimplest(system, options, listed) : undefined
  const rerun = shrunk && (await reproduce(named, shrunk.violation, shrunk.token))
  if (shrunk === undefined || rerun?.isReproduced !== true) {
    const told = unshrunk(listed)
    await keep(async () => rememberSeed(listed, told.token))
    return told
  }
  const { faults, isMinimal, violation } = shrunk
  const token = ofCode(shrunk.token, await printOfCode(folder))
  const { seed, check } = violation
  const story = storyOf(shrunk)
  const file = join(FOUND_FOLDER, `${seed}.html`)
  const title = `${system.name}: ${check}`
  const isKept = await keep(async () => {
    const again = replayOf(token, named)
    await writeFile(file, drawn({ title, story, again, ...pictured(shrunk) }))
    await rememberSeed(violation, token)
  })
  return { violation, token, faults, isMinimal, story, file: isKept ? file : undefined }
}

function unshrunk(violation: Violation): Told {
  const { check, detail, faults } = violation
  const story = [
    `“${check}” failed, also in a fresh process: ${detail}`,
    'The run was not shrunk, because repeated runs in one process differ from a run in a fresh process.',
    'If a package keeps state between runs, add it to `isolated` in the scenario.',
  ]
  const token = unshrunkToken(violation)
  return { violation, token, faults, isMinimal: faults.length === 0, story, file: undefined }
}
