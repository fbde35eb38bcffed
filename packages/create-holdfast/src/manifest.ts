/**
 * Builds the `package.json` of a new project.
 */
import { readFileSync } from 'node:fs'

/** The ways in which a project can query its databases. */
export const DATABASE_CLIENTS = ['sql', 'kysely', 'drizzle'] as const

/** One of `DATABASE_CLIENTS`. */
export type DatabaseClient = (typeof DATABASE_CLIENTS)[number]

/** What distinguishes one new project from another. */
export interface ProjectOptions {
  readonly name: string
  readonly db: DatabaseClient
  /** If true, the project installs its own Node.js, because the machine's is too old. */
  readonly needsNode: boolean
}

/** The version of this package, which is also that of the other Holdfast packages. */
export const VERSION: string = JSON.parse(
  readFileSync(new URL('../package.json', import.meta.url), 'utf8'),
).version

/** The versions of other packages. A test keeps them equal to those that Holdfast is tested with. */
export const VERSIONS = {
  '@electric-sql/pglite': '0.5.17',
  '@opentelemetry/api': '1.10.0',
  '@opentelemetry/context-async-hooks': '3.1.2',
  '@opentelemetry/exporter-metrics-otlp-proto': '0.302.0',
  '@opentelemetry/exporter-trace-otlp-proto': '0.302.0',
  '@opentelemetry/resources': '3.1.2',
  '@opentelemetry/sdk-metrics': '3.1.2',
  '@opentelemetry/sdk-trace': '3.1.2',
  '@types/node': '24.19.2',
  'drizzle-kit': '0.31.11',
  'drizzle-orm': '0.45.4',
  kysely: '0.29.9',
  node: '24.21.0',
  typescript: '7.0.2',
  zod: '4.6.7',
} as const

/** The packages that a project keeps in `vendor`, because they are not on the registry. */
export const VENDORED = ['holdfast', 'holdfast-dev'] as const

/** Returns the name of the file that `npm pack` writes for a package. */
export function tarballOf(name: string): string {
  return `${name.replace('@', '').replace('/', '-')}-${VERSION}.tgz`
}

/** The npm scripts of every project. */
export const SCRIPTS = {
  dev: 'holdfast dev',
  // npm passes SIGTERM only to its shell, which `exec` replaces. Windows has no `exec`.
  start: 'exec node main.ts || node main.ts',
  check: 'tsc',
  test: 'node --test',
  sim: 'holdfast sim',
  ci: 'npm run check && npm test && npm run sim -- --seeds 20',
}

const DRIZZLE_SCRIPTS = Object.fromEntries(
  ['inventory', 'orders'].map((service) => [
    `generate:${service}`,
    `drizzle-kit generate --dialect postgresql --schema ${service}/schema.ts --out ${service}/migrations`,
  ]),
)

/** Returns the contents of `package.json`. */
export function createManifest({ name, db, needsNode }: ProjectOptions): object {
  const isDrizzle = db === 'drizzle'
  return {
    name,
    private: true,
    type: 'module',
    scripts: { ...SCRIPTS, ...(isDrizzle && DRIZZLE_SCRIPTS) },
    dependencies: {
      ...fromRegistry('@opentelemetry/api'),
      ...fromRegistry('@opentelemetry/context-async-hooks'),
      ...fromRegistry('@opentelemetry/exporter-metrics-otlp-proto'),
      ...fromRegistry('@opentelemetry/exporter-trace-otlp-proto'),
      ...fromRegistry('@opentelemetry/resources'),
      ...fromRegistry('@opentelemetry/sdk-metrics'),
      ...fromRegistry('@opentelemetry/sdk-trace'),
      ...(isDrizzle && fromRegistry('drizzle-orm')),
      ...fromVendor('holdfast'),
      ...(db === 'kysely' && fromRegistry('kysely')),
      ...fromRegistry('zod'),
    },
    devDependencies: {
      ...fromRegistry('@electric-sql/pglite'),
      ...fromRegistry('@types/node'),
      ...(isDrizzle && fromRegistry('drizzle-kit')),
      ...fromVendor('holdfast-dev'),
      ...(needsNode && fromRegistry('node')),
      ...fromRegistry('typescript'),
    },
    // An older OpenTelemetry SDK asks for an older API, and npm would refuse to add it. It works with this one.
    overrides: { '@opentelemetry/api': '$@opentelemetry/api' },
    engines: { node: '>=24' },
    // The `node` package downloads its binary in an install script. The others work without theirs.
    allowScripts: {
      '@swc/core': false,
      ...(isDrizzle && { esbuild: false }),
      ...(needsNode && { node: true }),
    },
  }
}

function fromRegistry(name: keyof typeof VERSIONS): Record<string, string> {
  return { [name]: VERSIONS[name] }
}

function fromVendor(name: (typeof VENDORED)[number]): Record<string, string> {
  return { [name]: `file:vendor/${tarballOf(name)}` }
}
