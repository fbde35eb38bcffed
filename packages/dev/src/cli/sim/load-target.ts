/**
 * Finds what is to be simulated: a declared system, or plain programs and the scenario beside them.
 */
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import {
  guardPools,
  HoldfastError,
  system,
  type System,
  loadSystem,
  systemFile,
} from 'holdfast/internal'
import { type Scenario, watchWait } from '../../sim/index.ts'
import { firstPlainScenario, firstScenario } from './scenario-template.ts'
import { scenarioFile, scenarioIn } from '../project/load-scenario.ts'

/** What is simulated, and what is asked of it. */
export interface Subject {
  readonly system: System
  readonly scenario: Scenario
  /** Where its scenario lies. */
  readonly folder: string
}

/**
 * The subject that a path means: a folder with a `system.ts` or only a `*.sim.ts`, a `*.sim.ts`, or a
 * program with one beside it.
 *
 * `olderPath` is the folder of an older version of the system, which takes part.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) with a scenario to begin with, if there is none; HF_USAGE (effect
 *   none) if a folder has several.
 */
export async function loadSubject(path: string, olderPath?: string): Promise<Subject> {
  guardPools()
  const subject = await watchWait(`the top-level code of ${path} and its imports`, async () =>
    subjectAt(path),
  )
  if (olderPath === undefined) return subject
  const older = await watchWait('the top-level code of the older version', async () =>
    loadSystem(olderPath),
  )
  return { ...subject, scenario: { ...subject.scenario, older } }
}

async function subjectAt(path: string): Promise<Subject> {
  const isFile = await stat(path).then(
    (found) => found.isFile(),
    () => false,
  )
  if (isFile) return subjectOfFile(resolve(path))
  // What cannot be read is named by whoever needs it.
  const names = await readdir(path).catch((): string[] => [])
  if (names.some(isScenario)) return subjectOf(await scenarioFile(path), basename(resolve(path)))
  const declared = await loadSystem(path)
  throw unasked(`${declared.name}.sim.ts`, declared.name, firstScenario(declared))
}

const isScenario = (name: string): boolean => /\.sim\.(?:ts|js|mjs)$/.test(name)

/** A scenario is about the system beside it; without one, about the plain services that it lists. */
async function subjectOf(file: string, name: string): Promise<Subject> {
  const folder = dirname(file)
  const scenario = await scenarioIn(file)
  const isDeclared = (await readdir(folder)).some((each) => /^system\.(?:ts|js|mjs)$/.test(each))
  if (!isDeclared && scenario.services !== undefined)
    return { folder, scenario, system: system(name, { services: [] }) }
  const declared = await loadSystem(folder)
  const modules = pathToFileURL(await systemFile(folder))
  return { system: declared, scenario: { modules, ...scenario }, folder }
}

async function subjectOfFile(file: string): Promise<Subject> {
  const folder = dirname(file)
  const extension = extname(file)
  const name = basename(file, extension).replace(/\.sim$/, '')
  if (isScenario(file)) return subjectOf(file, name)
  const own = `${name}.sim${extension}`
  const names = await readdir(folder)
  if (names.includes(own)) return subjectOf(join(folder, own), name)
  const [other, ...more] = names.filter(isScenario)
  if (other !== undefined && more.length === 0) {
    const beside = join(folder, other)
    const services = Object.values((await scenarioIn(beside)).services ?? {})
    if (services.some(({ entry }) => entry.href === pathToFileURL(file).href))
      return subjectOf(beside, basename(folder))
  }
  const schema = ['schema.sql', 'migrations'].find((each) => names.includes(each))
  throw unasked(own, basename(file), firstPlainScenario(name, basename(file), schema))
}

/** Nobody has said yet what the program is asked. `begin` is a scenario to begin with. */
function unasked(wanted: string, program: string, begin: string): HoldfastError {
  return new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `nothing says what ${program} is asked and what must be true of it: there is no ${wanted}`,
    fix: `Write ${wanted} beside it. To begin with:\n\n${begin}`,
  })
}
