/**
 * Builds the `package.json` of a new project.
 */
import { readFileSync } from 'node:fs'

/** The kinds of project: one application that uses the library, or a system of services. */
export const TEMPLATES = ['app', 'services'] as const

/** One of `TEMPLATES`. */
export type Template = (typeof TEMPLATES)[number]

/** The ways in which a project can query its databases. */
export const DATABASE_CLIENTS = ['sql', 'kysely', 'drizzle'] as const

/** One of `DATABASE_CLIENTS`. */
export type DatabaseClient = (typeof DATABASE_CLIENTS)[number]

/** What distinguishes one new project from another. */
export interface ProjectOptions {
  readonly name: string
  readonly template: Template
  readonly db: DatabaseClient
}

const own: { readonly name: string; readonly version: string } = JSON.parse(
  readFileSync(new URL('../package.json', import.meta.url), 'utf8'),
)

/** The version of this package, which is also that of the other Holdfast packages. */
export const VERSION: string = own.version

/** Only published packages have a scope. Their projects install Holdfast from the registry, and have no `vendor`. */
export const IS_PUBLISHED: boolean = own.name.startsWith('@')

const RUNTIME = own.name.replace(/create-(?=holdfast$)/, '')
const DEV = `${RUNTIME}-dev`

/** The versions of other packages. A test keeps them equal to those that Holdfast is tested with. */
export const VERSIONS = {
  '@electric-sql/pglite': '0.6.4',
  '@opentelemetry/api': '1.10.0',
  '@opentelemetry/context-async-hooks': '3.2.0',
  '@opentelemetry/exporter-metrics-otlp-proto': '0.303.0',
  '@opentelemetry/exporter-trace-otlp-proto': '0.303.0',
  '@opentelemetry/resources': '3.2.0',
  '@opentelemetry/sdk-metrics': '3.2.0',
  '@opentelemetry/sdk-trace': '3.2.0',
  '@types/express': '5.0.6',
  '@types/node': '26.6.13',
  '@types/pg': '8.23.1',
  'drizzle-kit': '0.31.11',
  'drizzle-orm': '0.45.4',
  express: '5.3.0',
  kysely: '0.29.10',
  pg: '8.23.1',
  typescript: '7.1.2',
  zod: '4.7.4',
} as const

const OPENTELEMETRY = [
  '@opentelemetry/api',
  '@opentelemetry/context-async-hooks',
  '@opentelemetry/exporter-metrics-otlp-proto',
  '@opentelemetry/exporter-trace-otlp-proto',
  '@opentelemetry/resources',
  '@opentelemetry/sdk-metrics',
  '@opentelemetry/sdk-trace',
] as const

/** The packages that a project keeps in `vendor`, unless they are published. */
export const VENDORED = [RUNTIME, DEV] as const

/** Returns the name of the file that `npm pack` writes for a package. */
export function tarballOf(name: string): string {
  return `${name.replace('@', '').replace('/', '-')}-${VERSION}.tgz`
}

const COMMON_SCRIPTS = {
  // npm passes SIGTERM only to its shell, which `exec` replaces. Windows has no `exec`.
  start: 'exec node main.ts || node main.ts',
  check: 'tsc',
  test: 'node --test',
}

/** The npm scripts of each template. */
export const SCRIPTS = {
  app: {
    dev: 'holdfast db run dev.ts',
    ...COMMON_SCRIPTS,
    sweep: 'holdfast sim --strict',
    ci: 'npm run check && npm test && npm run sweep',
  },
  services: {
    dev: 'holdfast dev',
    ...COMMON_SCRIPTS,
    sim: 'holdfast sim',
    ci: 'npm run check && npm test && npm run sim -- --seeds 20',
  },
}

const DRIZZLE_KIT_SCRIPTS = Object.fromEntries(
  ['inventory', 'orders'].map((service) => [
    `generate:${service}`,
    `drizzle-kit generate --dialect postgresql --schema ${service}/schema.ts --out ${service}/migrations`,
  ]),
)

/** Returns the contents of `package.json`. */
export function createManifest({ name, template, db }: ProjectOptions): object {
  const isApp = template === 'app'
  const hasDrizzleKit = !isApp && db === 'drizzle'
  return {
    name,
    private: true,
    type: 'module',
    scripts: { ...SCRIPTS[template], ...(hasDrizzleKit && DRIZZLE_KIT_SCRIPTS) },
    dependencies: sortByName({
      ...fromHoldfast(RUNTIME),
      ...fromRegistry('zod'),
      ...(isApp ? fromRegistry('express', 'pg') : fromRegistry(...OPENTELEMETRY)),
      ...(db === 'drizzle' && fromRegistry('drizzle-orm')),
      ...(db === 'kysely' && fromRegistry('kysely')),
    }),
    devDependencies: sortByName({
      ...fromHoldfast(DEV),
      ...fromRegistry('@electric-sql/pglite', '@types/node', 'typescript'),
      ...(isApp && fromRegistry('@types/express', '@types/pg')),
      ...(hasDrizzleKit && fromRegistry('drizzle-kit')),
    }),
    // An older OpenTelemetry SDK asks for an older API, and npm would refuse to add it. It works with this one.
    ...(!isApp && { overrides: { '@opentelemetry/api': '$@opentelemetry/api' } }),
    engines: { node: '>=26' },
    // These packages work without their install scripts.
    allowScripts: {
      '@swc/core': false,
      ...(hasDrizzleKit && { esbuild: false }),
    },
  }
}

/** npm sorts dependencies in this way, so the first `npm install <package>` changes only one line. */
function sortByName(packages: Record<string, string>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(packages).toSorted(([a], [b]) => a.localeCompare(b, 'en')),
  )
}

function fromRegistry(...names: readonly (keyof typeof VERSIONS)[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, VERSIONS[name]]))
}

function fromHoldfast(name: string): Record<string, string> {
  return { [name]: IS_PUBLISHED ? VERSION : `file:vendor/${tarballOf(name)}` }
}
