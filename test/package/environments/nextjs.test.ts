/**
 * Next.js runs the program after `next build`, and under `next dev`. It bundles Holdfast once for the worker and once for
 * the routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkConsole } from '../../support/console-check.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { runSql } from '../../support/managed-postgres.ts'
import { checkProgram, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

const project = await install(
  [
    `next@${VERSIONS.next} typescript@${VERSIONS.typescript}`,
    'react@19 react-dom@19 @types/{node@26,react@19,pg@8}',
  ],
  'nextjs',
)
await project.run(`
  rm test-kit.ts
  echo "export default { output: 'standalone' }" > next.config.mjs`)

function greet(origin: string, id: string, body = '{"to":"Ada"}'): Promise<Response> {
  const headers = { 'idempotency-key': id, 'content-type': 'application/json' }
  return fetch(`${origin}/greetings/${id}`, { method: 'POST', headers, body, redirect: 'manual' })
}

/** Returns the events of a run, once it has ended. */
async function watch(origin: string, id: string): Promise<string> {
  return (await fetch(`${origin}/greetings/${id}`)).text()
}

const summarize = async (response: Response): Promise<unknown[]> => [
  response.status,
  await response.text(),
  response.headers.get('idempotency-replayed'),
  response.headers.getSetCookie(),
]

/** Checks `respondOnce`, `watch`, the cron route and the console. No worker runs the greetings yet. */
async function checkRoutes(origin: string, url: string): Promise<void> {
  const first = await greet(origin, 'a')
  assert.deepEqual(await summarize(first), [201, '{"to":"Ada"}', null, ['session=secret; Path=/']])
  assert.deepEqual(await summarize(await greet(origin, 'a')), [201, '{"to":"Ada"}', 'true', []])
  assert.equal((await greet(origin, 'a', '{"to":"Bob"}')).status, 422)
  assert.equal((await greet(origin, 'large', ' '.repeat(1_100_000))).status, 413)
  assert.equal((await greet(origin, 'thrown')).status, 500)
  assert.deepEqual(await runSql(url, `select from hf.inbox where response ~ 'secret'`), [])

  // The response arrives while the run still waits for a worker.
  const live = await fetch(`${origin}/greetings/a`)
  assert.equal((await fetch(`${origin}/cron`)).status, 200)
  assert.match(await live.text(), /"value":"edit 0"[^]*"status":"completed"/)

  await checkConsole(`${origin}/admin/jobs`)
}

test('the standalone server runs the program, its routes and its console', async () => {
  await using database = await startDatabase()

  const output = await project.run('next build 2>&1')

  assert.doesNotMatch(output, /warning/i)
  const command =
    'env NEXT_MANUAL_SIG_HANDLE=true HOSTNAME=127.0.0.1 node .next/standalone/server.js'
  await checkProgram(project, command, database.url)

  const PORT = String(await freePorts(1))
  await using server = project.start(command, { DATABASE_URL: database.url, PORT })
  await server.waitFor(/Ready/)
  await checkRoutes(`http://127.0.0.1:${PORT}`, database.url)
})

test('under `next dev`, each edit takes effect or is reported, and ten of them leak nothing', async () => {
  await using database = await startDatabase()
  const PORT = String(await freePorts(1))
  const origin = `http://127.0.0.1:${PORT}`
  await using server = project.start('next dev -H 127.0.0.1', { DATABASE_URL: database.url, PORT })
  await server.waitFor(/Ready/)
  await checkRoutes(origin, database.url)
  /** Returns the number of listeners for each event of the process. */
  const edit = async (count: number): Promise<unknown> => {
    const text = `edit ${count}`
    await project.run(`
      echo "export const TEXT = '${text}'" > text.ts
      ${count % 3 === 0 ? `echo '// An edit.' >> app/reloaded/route.ts` : ''}`)
    const { listeners } = await eventually(async () => {
      const loaded = Object(await (await fetch(`${origin}/reloaded`)).json())
      return loaded.text === text && { listeners: loaded.listeners }
    })
    assert.equal((await greet(origin, `after-${count}`)).status, 201)
    assert.match(await watch(origin, `after-${count}`), new RegExp(`"value":"${text}"`))
    return listeners
  }
  const countListening = async (): Promise<number> =>
    (await runSql(database.url, `select from pg_stat_activity where query ~ '^listen '`)).length

  await edit(1)
  const listeners = await edit(2)
  for (let count = 3; count < 10; count += 1) await edit(count)

  assert.deepEqual(await edit(10), listeners)
  // Two workers remain: that of `instrumentation.ts`, and the last one of the route.
  await eventually(async () => (await countListening()) === 2)
  const connections = `select from pg_stat_activity where application_name = 'holdfast'`
  await eventually(async () => (await runSql(database.url, connections)).length < 10)
  assert.doesNotMatch(server.output(), /Warning:/)

  await project.run(`echo '// An edit.' >> vendor.ts`)
  await fetch(`${origin}/orders/edited`, { method: 'POST' })
  await server.waitFor(/Holdfast is running old code: \S+vendor\.ts has changed/)
})
