/**
 * Checks that Holdfast is small, and leaves an application's own dependencies alone (ADR 0109).
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tarballOf } from '../../packages/create-holdfast/src/manifest.ts'
import manifest from '../../package.json' with { type: 'json' }
import { startCollector } from '../support/collector.ts'
import { startManagedPostgres } from '../support/managed-postgres.ts'
import { emptyProject, type Project, ROOT, scaffold } from './project.ts'

const RUNTIME = `'${join(ROOT, tarballOf('holdfast'))}'`
const DEV = `'${join(ROOT, tarballOf('holdfast-dev'))}'`

/** The most that the files in `node_modules` may take with only the runtime installed. */
const INSTALLED_BYTES_MAX = 11_300_000

/** Runs one job. */
const JOB = `
  const { job, startWorker, unchecked } = await import('holdfast')
  const { promise, resolve } = Promise.withResolvers()
  const run = async ({ log }) => resolve(log.info('the job ran'))
  const greet = job({ name: 'greet', input: unchecked(), run })
  const worker = await startWorker({ jobs: [greet] })
  await worker.jobs.enqueue(greet, {})
  await promise
  await worker.drain()`

const SPAN_PROCESSORS = `spanProcessors: [{ onStart() {}, onEnd: (span) => console.log('span', span.name), async shutdown() {} }]`
const NODE_PROVIDER = `
  import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
  new NodeTracerProvider({ ${SPAN_PROCESSORS} }).register()`

/** By package, the code with which an application registers an SDK that prints its spans. */
const SDKS = {
  '@opentelemetry/sdk-trace-node@1': NODE_PROVIDER,
  '@opentelemetry/sdk-trace-node@2': NODE_PROVIDER,
  '@opentelemetry/sdk-trace@3': `
    import { trace } from '@opentelemetry/api'
    import { TracerProvider } from '@opentelemetry/sdk-trace'
    trace.setGlobalTracerProvider(new TracerProvider({ ${SPAN_PROCESSORS} }))`,
  '@opentelemetry/sdk-node@0.303': `
    import { NodeSDK } from '@opentelemetry/sdk-node'
    new NodeSDK({ ${SPAN_PROCESSORS} }).start()`,
  '@sentry/node@10': `
    import * as Sentry from '@sentry/node'
    Sentry.init({ dsn: 'http://key@127.0.0.1:1/1', tracesSampleRate: 1 })
      .on('spanEnd', (span) => console.log('span', Sentry.spanToJSON(span).description))`,
}

/** Checks the size of a production install, in a project that has PGlite for development. */
export async function checkSize(): Promise<void> {
  const project = await createProject('-D @electric-sql/pglite', RUNTIME)
  // `npm ci` has its own cached lists of versions, which can be older than those that the install has used.
  await project.run('npm ci --no-audit --omit=dev --prefer-offline=false')

  const bytes = readdirSync(join(project.folder, 'node_modules'), {
    recursive: true,
    withFileTypes: true,
  })
    .filter((entry) => entry.isFile())
    .reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0)
  const kibibytes = await project.run('du -sk node_modules | cut -f1')
  console.log(`production install: ${bytes} bytes, ${kibibytes} KiB on disk`)
  assert.ok(bytes <= INSTALLED_BYTES_MAX, `The limit is ${INSTALLED_BYTES_MAX} bytes.`)
}

/** Installs Holdfast beside the lower bound of each range, and beside old and prerelease versions of optional packages. */
export async function checkRanges(): Promise<void> {
  const oldest = Object.entries(manifest.dependencies).map(
    ([name, range]) => `${name}@${/[\d.]+/.exec(range)?.[0]}`,
  )
  const optional = '@nestjs/common@10 drizzle-orm@1.0.0-rc.6 @electric-sql/pglite@0.3'
  const project = await createProject(`--save-exact ${oldest.join(' ')} ${optional}`, RUNTIME)
  await using server = await startManagedPostgres()

  assert.deepEqual(findInstalled(project, /^node_modules\/holdfast\/node_modules\//), [])
  assert.match(await runJob(project, `DATABASE_URL='${server.url}'`), /"msg":"the job ran"/)
}

/** Installs each SDK before and after Holdfast, and checks that it receives a job's span. */
export async function checkInstallOrders(): Promise<void> {
  await using server = await startManagedPostgres()
  using collector = await startCollector()
  const variables = `DATABASE_URL='${server.url}' OTEL_EXPORTER_OTLP_ENDPOINT=${collector.origin}`
  for (const [sdk, register] of Object.entries(SDKS)) {
    const order = [`${RUNTIME} ${DEV}`, sdk]
    for (const installs of [order, order.toReversed()]) {
      const project = await createProject(...installs)

      assertOneApi(project)
      assert.match(await runJob(project, variables, register), /^span job greet$/m, sdk)
      await project.run('rm -r node_modules')
    }
  }

  // A new project with services has the newest SDK.
  const template = await scaffold('services', 'sql')
  await install(template, '@opentelemetry/sdk-trace-node@2')
  assertOneApi(template)
  assert.match(await runJob(template, variables, NODE_PROVIDER), /^span job greet$/m)
}

/** Creates a project, and runs one `npm install` for each argument. */
async function createProject(...installs: readonly string[]): Promise<Project> {
  const project = emptyProject()
  writeFileSync(join(project.folder, 'package.json'), '{}')
  for (const packages of installs) await install(project, packages)
  return project
}

/** For some conflicts, npm only prints a warning. */
async function install(project: Project, packages: string): Promise<void> {
  assert.doesNotMatch(await project.run(`npm install --no-audit ${packages} 2>&1`), /ERESOLVE/)
}

async function runJob(project: Project, variables: string, register = ''): Promise<string> {
  writeFileSync(join(project.folder, 'main.mjs'), register + JOB)
  return project.run(`${variables} node main.mjs`)
}

function findInstalled({ folder }: Project, pattern: RegExp): readonly string[] {
  const { packages } = JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8'))
  return Object.keys(packages).filter((path) => pattern.test(path))
}

function assertOneApi(project: Project): void {
  assert.deepEqual(findInstalled(project, /@opentelemetry\/api$/), [
    'node_modules/@opentelemetry/api',
  ])
}
