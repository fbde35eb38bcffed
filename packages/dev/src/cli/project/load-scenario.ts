/**
 * Finds and loads the simulation scenario (`*.sim.ts`) of the user's project.
 */
import { HoldfastError, findFile, importUserModule } from 'holdfast/internal'
import { refuseMisspelt, type Scenario } from '../../sim/index.ts'

/**
 * The file of a folder's scenario, a `*.sim.ts`.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is none, HF_USAGE (effect none) if there are several.
 */
export async function scenarioFile(folder: string): Promise<string> {
  return findFile(folder, (name) => /\.sim\.(ts|js|mjs)$/.test(name), '*.sim.ts')
}

/** The scenario of this file. @throws HF_SYSTEM_NOT_FOUND if it exports none, HF_CONFIG_INVALID if a word is misspelt */
export async function scenarioIn(file: string): Promise<Scenario> {
  const { scenario } = await importUserModule(file)
  if (isScenario(scenario)) {
    refuseMisspelt(scenario)
    return scenario
  }
  throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `${file} exports no scenario`,
    fix: `Export one: export const scenario = { load: (w) => …, settled: { … } }`,
  })
}

function isScenario(value: unknown): value is Scenario {
  return typeof value === 'object' && value !== null && 'load' in value
}
