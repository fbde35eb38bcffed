/**
 * Generates starter scenarios for projects that have none. Each template runs as it is and shows
 * where the parts go.
 */
import { inspect } from 'node:util'
import type { Route } from './init/find-routes.ts'
import type { Command } from './init/scripts.ts'

/** What is known about a program. Paths are relative to the scenario. */
export interface ProgramFacts extends Partial<Command> {
  readonly name: string
  readonly entry: string
  /** The HTTP hosts that the program may call. */
  readonly vendorHosts?: readonly string[]
  readonly schema?: string | undefined
  readonly fakes?: readonly { readonly name: string; readonly file: string }[]
  readonly setup?: readonly Command[]
  readonly seeds?: readonly Command[]
  readonly routes?: readonly Route[]
  /** The hosts of servers that do not use HTTP. */
  readonly refusedHosts?: readonly string[]
}

const SUGGESTIONS_MAX = 12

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
export function systemScenarioTemplate(file: string): string {
  return [
    ...declareScenario(file),
    ...declareFlow('the services start', [
      "// await app.client(orders).place({ id: 'order-1' }) // Import the contract first.",
      "await app.advance('1m') // Timers and schedules run.",
    ]),
  ].join('\n')
}

/** Returns the template of `file` for a program that does not use Holdfast. */
export function programScenarioTemplate(file: string, facts: ProgramFacts): string {
  const { name, routes = [], vendorHosts = [], refusedHosts = [] } = facts
  const vendors = vendorHosts.map(
    (host) => `${quote(host)}: () => ({ fetch: () => Response.json({ id: 'id_1' }) }),`,
  )
  const refusals = refusedHosts.map((host) => `${quote(host)}: null, // refuses connections`)
  const servers = [
    ...list('vendors: { // Add the fields that your code reads to each response.', vendors, '},'),
    ...list('hosts: {', refusals, '},'),
  ]
  return [
    ...declareScenario(file),
    '  programs: {',
    `    ${/^\w+$/.test(name) ? name : quote(name)}: {`,
    ...describeProgram(facts).map((line) => `      ${line}`),
    '    },',
    '  },',
    ...servers.map((line) => `  ${line}`),
    ...declareFlow('the server responds', [
      '// Send the requests that change data. Fill in their parameters and bodies.',
      ...listRequests(routes),
    ]),
  ].join('\n')
}

/** Returns a request that needs no input if there is one, and the others as comments, with the writes first. */
function listRequests(routes: readonly Route[]): readonly string[] {
  const reads = routes.filter(({ method }) => method === 'GET')
  const writes = routes.filter(({ method }) => method !== 'GET')
  const shortest = reads.toSorted((one, other) => one.path.length - other.path.length)
  const first = [...shortest, ...writes].find(({ path }) => !path.includes(':')) ?? routes[0]
  const example = routes.length === 0 ? [{ method: 'POST', path: '/orders' }] : []
  const [request = '', ...others] = new Set(
    [first ?? { method: 'GET', path: '/' }, ...writes, ...reads, ...example].map(formatRequest),
  )
  return [request, ...others.slice(0, SUGGESTIONS_MAX).map((line) => `// ${line}`)]
}

function formatRequest({ method, path }: Route): string {
  const body = method === 'DELETE' ? '' : ', json: {}'
  const options = method === 'GET' ? '' : `, { method: '${method}'${body} }`
  return `await app.fetch(${quote(path)}${options})`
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
