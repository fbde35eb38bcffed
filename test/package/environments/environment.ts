/**
 * Installs the shared program of `apps/program` in a new project, and checks it on a real PostgreSQL server.
 */
import assert from 'node:assert/strict'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../../packages/create-holdfast/src/manifest.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { runSql } from '../../support/managed-postgres.ts'
import { startPostgres } from '../../support/postgres-server.ts'
import { emptyProject, type Program, type Project, ROOT } from '../project.ts'

const APPS = join(import.meta.dirname, 'apps')

/** The tarball of the development tools, for `install`. */
export const DEV_PACKAGE = `'${ROOT}/holdfast-dev-${VERSION}.tgz'`

/** Creates a project with Holdfast, the shared program and the files of `apps/APP`. Its own programs come first on PATH. */
export async function install(packages: readonly string[], app = 'program'): Promise<Project> {
  const project = emptyProject({ tools: 'node_modules/.bin' })
  for (const each of new Set(['program', app]))
    cpSync(join(APPS, each), project.folder, { recursive: true })
  await project.run(`
    echo '{ "allowScripts": { "bun": true } }' > package.json
    npm install --no-audit '${ROOT}/holdfast-${VERSION}.tgz' pg@8 zod@4 ${packages.join(' ')}`)
  return project
}

/** Starts a server that has the program's tables. */
export async function startDatabase(): Promise<AsyncDisposable & { readonly url: string }> {
  const server = await startPostgres()
  await runSql(server.url, readFileSync(join(APPS, 'program/schema.sql'), 'utf8'))
  return { url: server.url, [Symbol.asyncDispose]: () => server.stop() }
}

/**
 * Runs the program with `command`. It must enqueue in a transaction, retry a job, compensate a workflow and run a schedule.
 * It is killed during one job and terminated during another, and each effect must occur exactly once.
 */
export async function checkProgram(project: Project, command: string, url: string): Promise<void> {
  const PORT = String(await freePorts(1))
  const origin = `http://127.0.0.1:${PORT}`
  let latest: Program | undefined
  const until = async (what: string, isTrue: () => Promise<unknown>): Promise<void> => {
    await eventually(async () => assert.ok(await isTrue(), latest?.output()), what)
  }
  const waitForRow = async (table: string, name: string): Promise<void> =>
    until(name, async () => (await runSql(url, `select from ${table} where name = '${name}'`))[0])
  const start = async (): Promise<Program> => {
    const program = project.start(command, { DATABASE_URL: url, PORT, NODE_ENV: 'production' })
    latest = program
    await until('the port', async () => fetch(origin).catch(() => undefined))
    return program
  }
  const order = async (id: string): Promise<void> =>
    assert.ok(
      (await fetch(`${origin}/orders/${id}`, { method: 'POST' })).ok,
      latest?.output() ?? '',
    )
  const orderAndHoldReceipt = async (id: string): Promise<void> => {
    await runSql(url, `insert into held_calls values ('receipt ${id}')`)
    await order(id)
    await waitForRow('vendor_calls', `receipt ${id}`)
    await waitForRow('effects', `canceled ${id}`)
  }

  await using first = await start()
  await order('rolled-back')
  await order('flaky')
  await waitForRow('effects', 'receipt flaky 2020')
  await waitForRow('effects', 'canceled flaky')

  await orderAndHoldReceipt('killed')
  await first.terminate('SIGKILL')
  await runSql(url, 'delete from held_calls')
  await using second = await start()
  await waitForRow('effects', 'receipt killed 2020')
  await waitForRow('effects', 'tick')

  await orderAndHoldReceipt('terminated')
  let hasExited = false
  void second.terminate().then(() => (hasExited = true))
  await second.waitFor(/program is draining/)
  await runSql(url, 'delete from held_calls')
  await second.waitFor(/program has drained/)
  await until('the exit', async () => hasExited)

  await assertEachEffectOccurredOnce(url)
  assert.doesNotMatch(first.output() + second.output(), /Warning:|ReferenceError|TypeError/)
}

async function assertEachEffectOccurredOnce(url: string): Promise<void> {
  const ids = ['flaky', 'killed', 'terminated']
  const effects = await runSql(url, `select name from effects where name <> 'tick' order by name`)
  assert.deepEqual(
    effects.map(({ name }) => name),
    [...ids.map((id) => `canceled ${id}`), ...ids.map((id) => `receipt ${id} 2020`)],
  )
  const calls = await runSql(
    url,
    `select name, count(*)::int as calls, count(distinct idempotency_key)::int as keys
     from vendor_calls
     group by name
     order by name`,
  )
  assert.deepEqual(calls, [
    ...ids.map((id) => ({ name: `hold ${id}`, calls: 1, keys: 1 })),
    { name: 'receipt flaky', calls: 2, keys: 1 },
    { name: 'receipt killed', calls: 2, keys: 1 },
    { name: 'receipt terminated', calls: 1, keys: 1 },
    ...ids.map((id) => ({ name: `release ${id}`, calls: 1, keys: 1 })),
  ])
}
