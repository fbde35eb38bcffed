/**
 * Seeds that failed once: they are written down, and run first from then on.
 *
 * One a line, `scenario, seed, token, what it found`, in `seeds.txt` beside the scenario (kept with the
 * sources, by hand) and in `.holdfast/sim/seeds.txt` (written by the hunt that found them).
 *
 * Invariant K1: that a hunt can write nothing down is said, and neither stops it nor hides what it found.
 */
import { appendFile, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { paint, print } from 'holdfast/internal'
import { ownFolder } from '../state-dir.ts'

const OWN = '.holdfast'
const SIM = 'sim'

/** Where a hunt leaves what it found. */
export const FOUND_FOLDER: string = join(OWN, SIM)

/** Writes something into that folder, if that can be done (K1). */
export async function keep(write: () => Promise<void>): Promise<boolean> {
  try {
    ownFolder(OWN, SIM)
    await write()
    return true
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause)
    const mark = paint('yellow', '!', process.stderr)
    print(`${mark} what was found is not kept in ${FOUND_FOLDER}: ${why}`, process.stderr)
    return false
  }
}

/** Seeds that are remembered at most: the latest. */
const SEEDS_MAX = 100

/** `examples/bank/bank`: a scenario among all that were hunted from here, of which several may be called `app`. */
export function nameFromHere(folder: string, scenario: string): string {
  return join(relative('.', folder), scenario)
}

/** The seeds of this scenario that failed before, oldest first, each once. */
export async function regressionSeeds(
  folder: string,
  scenario: string,
): Promise<readonly number[]> {
  const long = nameFromHere(folder, scenario)
  const beside = await seedsIn(join(folder, 'seeds.txt'), [scenario, long])
  const found = await seedsIn(join(FOUND_FOLDER, 'seeds.txt'), [long])
  return [...new Set([...beside, ...found])].slice(-SEEDS_MAX)
}

async function seedsIn(file: string, names: readonly string[]): Promise<readonly number[]> {
  const text = await readFile(file, 'utf8').catch(() => '')
  return text
    .split('\n')
    .map((line) => line.split(',').map((part) => part.trim()))
    .filter(([name = '', seed = '']) => names.includes(name) && /^\d+$/.test(seed))
    .map(([, seed]) => Number(seed))
}

/** Writes a failing seed down, once, into the folder that is there. */
export async function remember(found: {
  readonly folder: string
  readonly scenario: string
  readonly seed: number
  readonly token: string
  readonly check: string
}): Promise<void> {
  const { seed, token, check } = found
  const scenario = nameFromHere(found.folder, found.scenario)
  const file = join(FOUND_FOLDER, 'seeds.txt')
  const known = await readFile(file, 'utf8').catch(() => '')
  const line = `${scenario}, ${seed}, ${token}, ${check}\n`
  if (!known.includes(`${scenario}, ${seed}, `)) await appendFile(file, line)
}
