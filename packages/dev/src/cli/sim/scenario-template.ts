/**
 * Generates starter scenarios for projects that have none. Each template runs as it is and shows
 * where the parts go.
 */
import { inspect } from 'node:util'
import type { System } from 'holdfast/internal'
import type { Command } from './init/scripts.ts'

/** What is known about a program. Paths are relative to the scenario. */
export interface ProgramFacts extends Partial<Command> {
  readonly name: string
  readonly entry: string
  /** The HTTP hosts that the program may call. */
  readonly outboundHosts?: readonly string[]
  readonly schema?: string | undefined
  readonly fakes?: readonly { readonly name: string; readonly file: string }[]
  readonly setup?: readonly Command[]
  readonly seeds?: readonly Command[]
  readonly routes?: readonly string[]
  /** The hosts of servers that are not simulated. */
  readonly refusedHosts?: readonly string[]
}

/** Converts the name of a package or a file to one that is a valid host name. */
export function toProgramName(text: string): string {
  const words =
    text
      .replace(/.*\//, '')
      .toLowerCase()
      .match(/[a-z][a-z\d]*/g) ?? []
  const name = words.join('-')
  return name === '' || name === 'client' || name.length > 20 ? 'app' : name
}

/** Returns the template of `file` for a declared system. */
export function systemScenarioTemplate({ services }: System, file: string): string {
  return [
    ...declareScenario(file),
    ...declareFlow('the services start', [
      "// await app.client(orders).place({ id: 'order-1' }) // Import the contract first.",
      "await app.advance('1m') // Timers and schedules run.",
    ]),
    ...suggestInvariant(services[0]?.name ?? 'orders'),
  ].join('\n')
}

/** Returns the template of `file` for a program that does not use Holdfast. */
export function programScenarioTemplate(file: string, facts: ProgramFacts): string {
  const { name, routes = [], refusedHosts = [] } = facts
  return [
    ...declareScenario(file),
    '  programs: {',
    `    ${/^\w+$/.test(name) ? name : quote(name)}: {`,
    ...describeProgram(facts).map((line) => `      ${line}`),
    '    },',
    '  },',
    ...list(
      'hosts: {',
      refusedHosts.map((host) => `${quote(host)}: null, // refuses connections`),
      '},',
    ).map((line) => `  ${line}`),
    ...(routes.length === 0
      ? []
      : ['  // Routes in the sources, without the prefixes of their routers:']),
    ...routes.map((route) => `  //   ${route}`),
    ...suggestHosts(facts),
    ...declareFlow('the server responds', [
      "await app.fetch('/')",
      "// await app.fetch('/orders', { method: 'POST', json: { id: 'order-1' } })",
    ]),
    ...suggestInvariant(name),
  ].join('\n')
}

function suggestHosts({ outboundHosts = [], refusedHosts = [] }: ProgramFacts): readonly string[] {
  if (outboundHosts.length === 0) return []
  return [
    '  // The env file names these hosts. For each one that the program calls, replace null (which',
    '  // refuses connections) with the name of a program that answers there.',
    ...(refusedHosts.length === 0 ? [] : ['  // Merge these entries into `hosts` above.']),
    `  // hosts: { ${outboundHosts.map((host) => `${quote(host)}: null`).join(', ')} },`,
  ]
}

function describeProgram(facts: ProgramFacts): readonly string[] {
  const { entry, args = [], cwd, schema, setup = [], seeds = [], envFile, env = {} } = facts
  const scripts = [
    ...setup.map(formatScript),
    ...seeds.map((each, index) => `${index === 0 ? '' : '// '}${formatScript(each)}`),
  ]
  const mocks = (facts.fakes ?? []).map(({ name, file }) => `${name}: ${toUrl(file)},`)
  const variables = Object.entries(env).map(([key, value]) => `${key}: ${quote(value)},`)
  return [
    `entry: ${toUrl(entry)},`,
    ...(args.length === 0 ? [] : [`args: ${quote(args)},`]),
    ...(cwd === undefined ? [] : [`cwd: ${toUrl(cwd)},`]),
    ...(setup.length > 0
      ? []
      : [`${schema === undefined ? '// ' : ''}schema: ${toUrl(schema ?? 'schema.sql')},`]),
    ...list('setup: [', scripts, '],'),
    ...(envFile === undefined ? [] : [`envFile: ${toUrl(envFile)},`]),
    ...list('env: {', variables, '},'),
    ...list('mocks: {', mocks, '},'),
  ]
}

function formatScript({ entry, args }: Command): string {
  return `{ entry: ${toUrl(entry)}${args.length === 0 ? '' : `, args: ${quote(args)}`} },`
}

function declareScenario(file: string): readonly string[] {
  return file.endsWith('.ts')
    ? [
        "import type { Scenario } from 'holdfast-dev/sim'",
        '',
        'export const scenario: Scenario = {',
      ]
    : ["/** @type {import('holdfast-dev/sim').Scenario} */", 'export const scenario = {']
}

function declareFlow(name: string, body: readonly string[]): readonly string[] {
  return [
    '  // A flow sends a few requests, as a client would. The simulator repeats it with one failure at a time.',
    '  flows: {',
    `    async ${quote(name)}(app) {`,
    ...body.map((line) => `      ${line}`),
    '    },',
    '  },',
  ]
}

function suggestInvariant(database: string): readonly string[] {
  return [
    '  // always: {',
    "  //   'nothing is charged twice': async ({ sql }) =>",
    `  //     (await sql('${database}')\`select id from charges group by id having count(*) > 1\`).length === 0,`,
    '  // },',
    '}',
  ]
}

function toUrl(path: string): string {
  const escaped = path.replaceAll(/[%#?]/g, encodeURIComponent)
  return `new URL(${quote(path.startsWith('../') ? escaped : `./${escaped}`)}, import.meta.url)`
}

function quote(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(quote).join(', ')}]`
  return inspect(value, { depth: null, breakLength: Infinity, compact: true })
}

function list(open: string, lines: readonly string[], close: string): readonly string[] {
  return lines.length === 0 ? [] : [open, ...lines.map((line) => `  ${line}`), close]
}
