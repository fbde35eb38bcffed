/**
 * Loads the target of a simulation: a declared system or unmodified programs, and their scenario.
 */
import { existsSync, realpathSync, statSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, extname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import {
  HoldfastError,
  observeLoadedPg,
  system,
  type System,
  WORKER,
  loadSystem,
  findSystemFile,
} from 'holdfast/internal'
import {
  blockRealDatabases,
  createWorkerProgram,
  type Scenario,
  withWatchdog,
} from '../../sim/index.ts'
import { programScenarioTemplate, toProgramName } from './scenario-template.ts'
import { findScenarioFile, loadScenario } from '../project/load-scenario.ts'

/** The paths from which a worker loads the scenario. */
export interface ScenarioPath {
  readonly path: string
  readonly previousPath?: string | undefined
  /** The value of `--database`. */
  readonly database?: Scenario['database'] | undefined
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
  options: Omit<ScenarioPath, 'path'> = {},
): Promise<LoadedTarget> {
  const unblock = blockRealDatabases()
  const target = await loadReleases(path, options).finally(unblock)
  observeLoadedPg()
  return target
}

async function loadReleases(
  path: string,
  { previousPath, database }: Omit<ScenarioPath, 'path'>,
): Promise<LoadedTarget> {
  const loaded = await withWatchdog(`the top-level code of ${path} and its imports`, async () =>
    loadFromPath(path),
  )
  const target = {
    ...loaded,
    scenario: { ...loaded.scenario, ...(database && { database }) },
  }
  if (previousPath === undefined) return target
  const scenario = withPreviousEntries(target, previousPath)
  if (target.system.services.length === 0) return { ...target, scenario }
  const previousVersion = await withWatchdog(
    'the top-level code of the previous version',
    async () => (await loadDeclared(previousPath)).system,
  )
  return { ...target, scenario: { ...scenario, previousVersion } }
}

/** A program that the previous release does not have runs only the current one. */
function withPreviousEntries(
  { system: { services }, scenario, folder }: LoadedTarget,
  previousFolder: string,
): Scenario {
  if (scenario.programs === undefined) return scenario
  const programs = { ...scenario.programs }
  for (const [name, program] of Object.entries(programs)) {
    const previous = resolve(
      previousFolder,
      relative(realpathSync(folder), fileURLToPath(program.entry)),
    )
    if (existsSync(previous))
      programs[name] = { ...program, previousEntry: pathToFileURL(previous) }
  }
  if (services.length > 0 || Object.values(programs).some(({ previousEntry }) => previousEntry))
    return { ...scenario, programs }
  throw new HoldfastError('HF_USAGE', {
    detail: 'the previous version has the entry of none of the programs',
    fix: 'Set `entry` to a committed source file. Or build the previous release, and set `previousEntry`.',
  })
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
  const file = realpathSync(await findSystemFile(folder))
  if (basename(file).startsWith('jobs.')) return loadWorker(folder, file, scenario)
  const declared = await loadSystem(folder)
  return {
    system: declared,
    scenario: { modules: pathToFileURL(file), ...scenario },
    folder: resolve(folder),
  }
}

/** The declarations of a `jobs.ts` run in a program, so only simulated processes evaluate that file. */
function loadWorker(folder: string, file: string, scenario: Scenario): LoadedTarget {
  const schema = [folder, '.']
    .flatMap((base) => SCHEMAS.map((name) => resolve(base, name)))
    .find(existsSync)
  const variables = Object.entries(scenario.environment ?? {})
  const worker = createWorkerProgram({
    entry: pathToFileURL(file),
    env: Object.fromEntries(
      variables.flatMap(([name, value]) => (value === undefined ? [] : [[name, value]])),
    ),
    ...(schema && { schema: pathToFileURL(statSync(schema).isFile() ? schema : `${schema}/`) }),
  })
  return {
    system: system(WORKER, { services: [] }),
    scenario: { ...scenario, programs: { [WORKER]: worker } },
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
