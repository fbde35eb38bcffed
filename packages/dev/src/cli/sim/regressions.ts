/**
 * Saves seeds that have failed, so that later simulations run them first.
 *
 * Each line has the form `scenario, seed, token, failed check`. Seeds are read from `seeds.txt`
 * next to the scenario, which the user maintains and commits, and from `.holdfast/sim/seeds.txt`,
 * which `holdfast sim` writes.
 *
 * Invariant:
 *   failed-save-hides-no-violation: A failure to save results prints a warning. It neither stops the simulation nor
 *     hides a violation.
 */
import { appendFile, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { paint, print } from 'holdfast/internal'
import { ensureStateFolder } from '../state-dir.ts'

const STATE_DIRECTORY = '.holdfast'
const SIM_FOLDER = 'sim'

/** The folder where `holdfast sim` saves seeds and reports. */
export const RESULTS_FOLDER: string = join(STATE_DIRECTORY, SIM_FOLDER)

/** Creates the results folder if it is missing. */
export function ensureResultsFolder(): void {
  ensureStateFolder(STATE_DIRECTORY, SIM_FOLDER)
}

/**
 * Creates the results folder and calls `write`. If either fails, prints a warning and returns false
 * (failed-save-hides-no-violation).
 */
export async function trySave(write: () => Promise<void>): Promise<boolean> {
  try {
    ensureResultsFolder()
    await write()
    return true
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause)
    const mark = paint('yellow', '!', process.stderr)
    print(`${mark} could not save the results in ${RESULTS_FOLDER}: ${reason}`, process.stderr)
    return false
  }
}

/** The maximum number of regression seeds to run. The most recent ones are used. */
const SEEDS_MAX = 100

/**
 * Qualifies a scenario's name with its folder, as in `examples/bank/bank`, because names such as
 * `app` are not unique.
 */
export function qualifyName(folder: string, scenario: string): string {
  return join(relative('.', folder), scenario)
}

/**
 * Returns the distinct seeds of this scenario that failed before, oldest first. A seed gives another run
 * on each engine, so one that failed on PGlite stays there.
 */
export async function loadRegressionSeeds({
  folder,
  system,
  database,
}: {
  readonly folder: string
  readonly system: { readonly name: string }
  readonly database?: string | undefined
}): Promise<readonly (number | string)[]> {
  const seeds = (await readLines(folder, system.name)).map(([, seed, token]) =>
    database === 'postgres' && token !== undefined && !/\.pg(?:\.|$)/.test(token)
      ? `${seed}.pglite`
      : Number(seed),
  )
  return [...new Set(seeds)].slice(-SEEDS_MAX)
}

async function readLines(
  folder: string,
  scenario: string,
): Promise<readonly (readonly string[])[]> {
  const qualified = qualifyName(folder, scenario)
  return [
    ...(await readFileLines(join(folder, 'seeds.txt'), [scenario, qualified])),
    ...(await readFileLines(join(RESULTS_FOLDER, 'seeds.txt'), [qualified])),
  ]
}

async function readFileLines(file: string, names: readonly string[]): Promise<readonly string[][]> {
  return (await readFile(file, 'utf8').catch(() => ''))
    .split('\n')
    .map((line) => line.split(',').map((part) => part.trim()))
    .filter(([name = '', seed = '']) => names.includes(name) && /^\d+$/.test(seed))
}

/** Saves a failing seed unless it is already listed. The results folder must exist. */
export async function saveRegressionSeed(found: {
  readonly folder: string
  readonly scenario: string
  readonly seed: number
  readonly token: string
  readonly check: string
}): Promise<void> {
  const { seed, token, check } = found
  const scenario = qualifyName(found.folder, found.scenario)
  const file = join(RESULTS_FOLDER, 'seeds.txt')
  const known = await readFile(file, 'utf8').catch(() => '')
  const line = `${scenario}, ${seed}, ${token}, ${check}\n`
  if (!known.includes(`${scenario}, ${seed}, `)) await appendFile(file, line)
}
