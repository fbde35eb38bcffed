/**
 * Implements `holdfast sim init`, which inspects a project and writes its first scenario.
 *
 * The project's code is not run, except for the declarations of a Holdfast system.
 */
import { existsSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HoldfastError, loadSystem, print } from 'holdfast/internal'
import { findWorkingDirectory } from '../../../sim/index.ts'
import { isScenarioFile } from '../load-target.ts'
import {
  programScenarioTemplate,
  systemScenarioTemplate,
  toProgramName,
} from '../scenario-template.ts'
import { type Fake, listFakes } from './fakes.ts'
import { findEntry } from './find-entry.ts'
import { findVendorHosts } from './find-hosts.ts'
import { findRoutes } from './find-routes.ts'
import { findSchema, findSeeds } from './find-schema.ts'
import { findVariables, MAIL_HOST } from './find-variables.ts'
import { ProjectFiles } from './project-files.ts'
import type { Command } from './scripts.ts'

/** A scenario to write, and the lines that describe what was found. */
interface Draft {
  readonly file: string
  readonly text: string
  readonly findings: readonly string[]
  readonly fakes?: readonly Fake[]
}

/** The packages that cannot run in a simulation, with the way around each. */
const UNSUPPORTED: readonly (readonly [RegExp, string])[] = [
  [
    /^(?:bull|amqplib|kafkajs|nats)$/,
    'connects to a server that is not simulated. If a flow reaches it, replace it with `mocks`',
  ],
  [
    /^(?:mysql2?|mongodb|mongoose|sqlite3|better-sqlite3)$/,
    'is not simulated. Configure the program to use PostgreSQL',
  ],
  [/^(?:sharp|canvas|puppeteer)$/, 'needs native code. Replace it with `mocks`'],
]

/**
 * Writes a scenario for the project in a folder, or for the project of an entry file.
 *
 * @throws HF_USAGE (effect none) if the path does not exist or the project already has a scenario.
 */
export async function init(path: string): Promise<void> {
  if (!existsSync(path)) throw new HoldfastError('HF_USAGE', { detail: `${path} does not exist` })
  const file = statSync(path).isFile() ? resolve(path) : undefined
  const project = new ProjectFiles(
    file === undefined ? resolve(path) : findWorkingDirectory({ entry: pathToFileURL(file) }),
  )
  const existing = project.paths.find((each) => dirname(each) === '.' && isScenarioFile(each))
  if (existing !== undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `the project already has a scenario, ${existing}`,
      fix: 'Edit it, or move it away to generate a new one.',
    })
  }
  const systemFile = project.paths.find((each) => /^system\.(?:ts|js|mjs)$/.test(each))
  const draft =
    systemFile === undefined
      ? draftForProgram(
          project,
          file === undefined
            ? findEntry(project)
            : { entry: relative(project.folder, file), args: [] },
        )
      : await draftForSystem(project, systemFile)
  const target = relative('.', join(project.folder, draft.file))
  writeFileSync(target, `${draft.text}\n`, { flag: 'wx' })
  for (const fake of draft.fakes ?? []) {
    const own = join(project.folder, fake.file)
    mkdirSync(dirname(own), { recursive: true })
    if (!existsSync(own)) writeFileSync(own, fake.text)
  }
  for (const line of draft.findings) print(line)
  print(`\nWrote ${target}. Check that the application starts:`)
  print(`  npx --no-install holdfast sim ${target}`)
  print('Then add requests that change data to its flow, and run that command again.')
}

async function draftForSystem({ folder }: ProjectFiles, systemFile: string): Promise<Draft> {
  const system = await loadSystem(folder)
  const file = `${system.name}.sim.${systemFile.endsWith('.ts') ? 'ts' : 'mjs'}`
  const services = system.services.map(({ name }) => name).join(', ')
  return {
    file,
    text: systemScenarioTemplate(file),
    findings: [`services  ${services}`],
  }
}

function draftForProgram(project: ProjectFiles, command: Command): Draft {
  const name = toProgramName(project.manifest.name ?? basename(project.folder))
  // Node.js runs a `.ts` file as an ES module only in an ES module package.
  const isTyped = project.manifest.type === 'module' && command.entry.endsWith('.ts')
  const file = `${name}.sim.${isTyped ? 'ts' : 'mjs'}`
  const { schema, setup = [], summary } = findSchema(project)
  const { env, envFile, unset } = findVariables(project, command)
  // Setup scripts run in the program's working directory.
  const rebase = (arg: string): string =>
    command.cwd !== undefined && project.isFile(arg) ? relative(command.cwd, arg) : arg
  const scripts = setup.map(({ entry, args }) => ({ entry, args: args.map(rebase) }))
  const fakes = listFakes(Object.keys(project.manifest.dependencies ?? {}))
  const seeds = findSeeds(project)
  const { NODE_PATH } = Object.assign({}, ...setup.map((each) => each.env))
  const variables = { ...(NODE_PATH && { NODE_PATH }), ...env }
  const facts = {
    name,
    ...command,
    schema,
    setup: scripts,
    seeds,
    fakes,
    env: variables,
    envFile,
    routes: findRoutes(project),
    vendorHosts: findVendorHosts(project, envFile),
    refusedHosts: Object.values(env).includes(MAIL_HOST) ? [MAIL_HOST] : [],
  }
  const findings = [
    `entry     ${[command.entry, ...command.args].join(' ')}`,
    `tables    ${summary}`,
    ...seeds.slice(0, 1).map(({ entry }) => `seed data ${entry}`),
    `env file  ${envFile ?? 'none'}`,
    ...(unset.length === 0 ? [] : [`not set   ${unset.join(', ')}`]),
    ...fakes.map(
      (each) =>
        `fake      ${each.file} replaces ${each.name}, whose behavior is therefore not checked`,
    ),
    ...listWarnings(project).map((each) => `warning   ${each}.`),
  ]
  return { file, findings, fakes, text: programScenarioTemplate(file, facts) }
}

function listWarnings(project: ProjectFiles): readonly string[] {
  const names = Object.keys(project.manifest.dependencies ?? {})
  const missing = names.find((name) => project.findPackage(name) === undefined)
  const hasEngine = project.dependsOn('@prisma/client') && !project.dependsOn('@prisma/adapter-pg')
  return [
    ...(missing === undefined
      ? []
      : [`${missing} is not installed. Install the dependencies before you simulate`]),
    ...(project.dependsOn('next')
      ? ['The simulator runs the output of `next build`. Build again after each change']
      : []),
    ...(hasEngine
      ? ["Prisma's native engine cannot be simulated. Use the client with @prisma/adapter-pg"]
      : []),
    ...names.flatMap((name) =>
      UNSUPPORTED.filter(([pattern]) => pattern.test(name)).map(
        ([, advice]) => `${name} ${advice}`,
      ),
    ),
  ]
}
