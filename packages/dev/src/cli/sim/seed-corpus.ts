/**
 * The fuzzing corpus: seeds that added coverage, saved so that the next fuzzing run starts with
 * them.
 *
 * A seed adds coverage if it injects a fault at a new target or satisfies a `sometimes` condition
 * for the first time.
 * A few dozen such seeds reproduce an hour's coverage in a minute.
 *
 * Invariants:
 *   saved-seeds-add-coverage: A seed is saved only if it covers something that no earlier seed covered.
 */
import { appendFile, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { SeedResult } from '../../sim/index.ts'
import { RESULTS_FOLDER, trySave } from './regressions.ts'

const FILE = join(RESULTS_FOLDER, 'corpus.txt')

/** The maximum number of saved seeds per scenario. */
const SEEDS_MAX = 200

/** The saved seeds of one scenario and the coverage that they provide. */
export class SeedCorpus {
  readonly #scenario: string
  readonly #seeds: number[]
  readonly #covered = new Set<string>()

  private constructor(scenario: string, seeds: readonly number[]) {
    this.#scenario = scenario
    this.#seeds = [...seeds]
  }

  /** Loads the seeds saved by earlier runs. Their coverage counts only once they have run again. */
  static async open(scenario: string): Promise<SeedCorpus> {
    const text = await readFile(FILE, 'utf8').catch(() => '')
    const lines = text.split('\n').map((line) => line.split(',').map((part) => part.trim()))
    const own = lines.filter(([name, seed]) => name === scenario && /^\d+$/.test(seed ?? ''))
    return new SeedCorpus(
      scenario,
      [...new Set(own.map(([, seed]) => Number(seed)))].slice(0, SEEDS_MAX),
    )
  }

  get seeds(): readonly number[] {
    return this.#seeds
  }

  /** Records the coverage of finished seeds, and saves each seed that added some (saved-seeds-add-coverage). */
  async add(finished: ReadonlyMap<number, SeedResult>): Promise<void> {
    const lines = [...finished].flatMap(([seed, result]) => this.#record(seed, result))
    if (lines.length > 0) await trySave(async () => appendFile(FILE, lines.join('')))
  }

  #record(seed: number, result: SeedResult): readonly string[] {
    const added = coverageKeys(result).filter((each) => !this.#covered.has(each))
    for (const each of added) this.#covered.add(each)
    const [first] = added
    const isKnown = this.#seeds.includes(seed)
    if (first === undefined || isKnown || this.#seeds.length >= SEEDS_MAX) return []
    this.#seeds.push(seed)
    const more = added.length === 1 ? '' : ` and ${added.length - 1} more`
    return [`${this.#scenario}, ${seed}, ${first}${more}\n`]
  }
}

function coverageKeys({ faultsFired, operationsFaulted, reached }: SeedResult): readonly string[] {
  const faults = faultsFired.map((fault) => fault.replace(/#\d+$/, ''))
  return [...new Set([...faults, ...operationsFaulted, ...reached])]
}
