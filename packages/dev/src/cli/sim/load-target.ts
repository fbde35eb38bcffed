/**
 * Loads the target of a simulation: a declared system or unmodified programs, and their scenario.
 */
import { existsSync, statSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import {
  guardPgPools,
  HoldfastError,
  system,
  type System,
  importUserModule,
  loadSystem,
  findSystemFile,
} from 'holdfast/internal'
import { findSimulatedSystem, type Scenario, withWatchdog } from '../../sim/index.ts'
import { programScenarioTemplate, toProgramName } from './scenario-template.ts'
import { findScenarioFile, loadScenario } from '../project/load-scenario.ts'

/** The recordings in a project's folder have names that end with this. */
export const RECORDING_SUFFIX = '.recording.json'

/** The paths from which a worker loads the scenario. */
export interface ScenarioPath {
  readonly path: string
  readonly previousPath?: string | undefined
  /** The value of `--database`. */
  readonly database?: Scenario['database'] | undefined
  /** The value of `--generate`. */
  readonly generate?: boolean | undefined
  /** The value of `--from-trace`. */
  readonly fromTrace?: string | undefined
}

/** A system and the scenario to run against it. */
export interface LoadedTarget {
  readonly system: System
  readonly scenario: Scenario
  /** The folder that contains the scenario. */
  readonly folder: string
}

/**
 * Loads the target at `path`, which is a folder that contains a `system.ts` or `jobs.ts`, a `*.sim.ts` file or
 * both, a `*.sim.ts` file, or a program with such a file next to it.
 *
 * `previousPath` is the folder of a previous version of the system, which runs alongside the
 * current one. `database` replaces the scenario's option.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if a program has no scenario; the error includes a template.
 *   HF_USAGE (effect none) if the folder has several scenarios.
 */
export async function loadTarget(
  path: string,
  { previousPath, database, ...flags }: Omit<ScenarioPath, 'path'> = {},
): Promise<LoadedTarget> {
  guardPgPools()
  const loaded = await withWatchdog(`the top-level code of ${path} and its imports`, async () =>
    loadFromPath(path),
  )
  const target = {
    ...loaded,
    scenario: { ...(await selectWorkload(loaded, flags)), ...(database && { database }) },
  }
  if (previousPath === undefined) return target
  const previousVersion = await withWatchdog(
    'the top-level code of the previous version',
    async () => (await loadDeclared(previousPath)).system,
  )
  return { ...target, scenario: { ...target.scenario, previousVersion } }
}

/** A scenario's invariants are left out together with its workload, because they may depend on it. */
async function selectWorkload(
  { scenario, folder }: LoadedTarget,
  { generate, fromTrace }: Pick<ScenarioPath, 'generate' | 'fromTrace'>,
): Promise<Scenario> {
  const {
    workload,
    always: _always,
    finally: _finally,
    eventually: _eventually,
    sometimes: _sometimes,
    ...settings
  } = scenario
  if (workload !== undefined && generate !== true && fromTrace === undefined) return scenario
  const recordings = (await readdir(folder))
    .filter((name) => name.endsWith(RECORDING_SUFFIX))
    .toSorted()
    .map((name) => pathToFileURL(join(folder, name)))
  return {
    ...(workload === undefined ? scenario : settings),
    generate: {
      recordings,
      ...scenario.generate,
      ...(fromTrace !== undefined && { trace: pathToFileURL(fromTrace) }),
    },
  }
}

async function loadFromPath(path: string): Promise<LoadedTarget> {
  const isFile = await stat(path).then(
    (found) => found.isFile(),
    () => false,
  )
  if (isFile)
    return DECLARATIONS.test(basename(path))
      ? loadFromPath(dirname(path))
      : loadFromFile(resolve(path))
  // `loadSystem` below reports a folder that cannot be read.
  const names = await readdir(path).catch((): string[] => [])
  if (names.some(isScenarioFile))
    return loadFromScenario(await findScenarioFile(path), basename(resolve(path)))
  return loadDeclared(path)
}

const DECLARATIONS = /^(?:system|jobs)\.(?:ts|js|mjs)$/

/** Where the tables of a worker's application are looked for, in its folder and then in the working directory. */
const SCHEMAS = ['schema.sql', 'migrations', 'drizzle', 'prisma/migrations']

async function loadDeclared(folder: string, scenario: Scenario = {}): Promise<LoadedTarget> {
  const declared = await loadSystem(folder)
  const file = await findSystemFile(folder)
  const schema = [folder, '.']
    .flatMap((base) => SCHEMAS.map((name) => resolve(base, name)))
    .find(existsSync)
  const migrations =
    schema === undefined
      ? undefined
      : pathToFileURL(statSync(schema).isFile() ? schema : `${schema}/`)
  return {
    system: findSimulatedSystem(await importUserModule(file), migrations) ?? declared,
    scenario: { modules: pathToFileURL(file), ...scenario },
    folder: resolve(folder),
  }
}

/** True for the name of a scenario file. */
export const isScenarioFile = (name: string): boolean => /\.sim\.(?:ts|js|mjs)$/.test(name)

/**
 * A scenario applies to the system in its folder or, if there is none, to the programs that it
 * lists.
 */
async function loadFromScenario(file: string, name: string): Promise<LoadedTarget> {
  const folder = dirname(file)
  const scenario = await loadScenario(file)
  const isDeclared = (await readdir(folder)).some((each) => /^system\.(?:ts|js|mjs)$/.test(each))
  if (!isDeclared && scenario.programs !== undefined)
    return { folder, scenario, system: system(toSystemName(name), { services: [] }) }
  return loadDeclared(folder, scenario)
}

/** The name of a file or folder is not always a valid name for a system. */
function toSystemName(name: string): string {
  return /^[a-z][a-z\d-]*$/.test(name) ? name : toProgramName(name)
}

async function loadFromFile(file: string): Promise<LoadedTarget> {
  const folder = dirname(file)
  const extension = extname(file)
  const name = basename(file, extension).replace(/\.sim$/, '')
  if (isScenarioFile(file)) return loadFromScenario(file, name)
  const scenarioName = `${name}.sim${/^\.(?:ts|js)$/.test(extension) ? extension : '.mjs'}`
  const names = await readdir(folder)
  if (names.includes(scenarioName)) return loadFromScenario(join(folder, scenarioName), name)
  const [other, ...more] = names.filter(isScenarioFile)
  if (other !== undefined && more.length === 0) {
    const sibling = join(folder, other)
    const programs = Object.values((await loadScenario(sibling)).programs ?? {})
    if (programs.some(({ entry }) => entry.href === pathToFileURL(file).href))
      return loadFromScenario(sibling, basename(folder))
  }
  const schema = ['schema.sql', 'migrations'].find((each) => names.includes(each))
  throw missingScenarioError(
    scenarioName,
    basename(file),
    programScenarioTemplate(scenarioName, {
      name: toProgramName(name),
      entry: basename(file),
      schema,
    }),
  )
}

/** Creates the error for a missing scenario, with a template to start from. */
function missingScenarioError(fileName: string, program: string, template: string): HoldfastError {
  return new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `${program} has no simulation scenario: there is no ${fileName}`,
    fix: `Run \`holdfast sim init\` to generate one. Or create ${fileName} in the same folder, starting from this template:\n\n${template}`,
  })
}
