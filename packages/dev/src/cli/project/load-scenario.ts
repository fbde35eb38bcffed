/**
 * Finds and loads the simulation scenario (`*.sim.ts`) of the user's project.
 */
import { HoldfastError, findFile, importUserModule } from 'holdfast/internal'
import { validateScenario, type Scenario } from '../../sim/index.ts'

/**
 * Returns the path of the `*.sim.ts` file in a folder.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is none, or HF_USAGE (effect none) if there
 *   are several.
 */
export async function findScenarioFile(folder: string): Promise<string> {
  return findFile(folder, (name) => /\.sim\.(ts|js|mjs)$/.test(name), '*.sim.ts')
}

/**
 * Imports a file and returns the scenario that it exports.
 *
 * @throws HF_SYSTEM_NOT_FOUND if it exports no scenario, or HF_CONFIG_INVALID if the scenario has
 *   an unknown option.
 */
export async function loadScenario(file: string): Promise<Scenario> {
  const { scenario } = await importUserModule(file)
  if (isScenario(scenario)) {
    validateScenario(scenario)
    return scenario
  }
  throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `${file} does not export a scenario`,
    fix: `Add: export const scenario = { workload: (w) => …, finally: { … } }`,
  })
}

function isScenario(value: unknown): value is Scenario {
  return typeof value === 'object' && value !== null
}
