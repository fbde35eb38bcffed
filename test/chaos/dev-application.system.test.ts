/**
 * Tests `holdfast dev` with applications that mount a system, and the tools that it adds to them.
 */
import assert from 'node:assert/strict'
import { on, once } from 'node:events'
import { appendFileSync, existsSync, readFileSync, statSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { ExplorerResponse, Status, Trace } from '../../packages/dev/src/console/api.ts'
import { callApi } from '../dev/console/running-market.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { type DevProcess, startDev } from '../support/dev-process.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { byLevel } from '../support/level.ts'
import { project } from '../support/sim-project.ts'

const OPTIONS = { timeout: 300_000 }
const CONSOLE = /"console":"(.*?)"/
const LISTENING = /Listening on (\S+)/
const DEADLINE_MS = 5_000

const FILES = {
  'migrations/0001_notes.sql': 'create table notes (text text, at date)',
  'speller.ts': `
import * as hf from '${import.meta.resolve('holdfast/services')}'
import { stub } from '${import.meta.resolve('../../packages/dev/src/stubs/index.ts')}'
import { z } from '${import.meta.resolve('zod')}'

export const speller = hf.contract('speller', {
  fix: hf.query({ input: z.object({ text: z.string() }), output: z.string(), http: { route: 'GET /fix' } }),
})
const fix = ({ input }) => {
  debugger
  return input.text.toUpperCase()
}
export const spellerStub = stub(speller, { handlers: { fix } })
`,
  'main.ts': `
import { appendFileSync } from 'node:fs'
import express from '${import.meta.resolve('express')}'
import * as hf from '${import.meta.resolve('holdfast/services')}'
import { apiKey } from '${import.meta.resolve('holdfast/auth')}'
import { expressMiddleware } from '${import.meta.resolve('holdfast/express')}'
import { withPrepare } from '${import.meta.resolve('holdfast')}'
import { speller } from './speller.ts'
import { z } from '${import.meta.resolve('zod')}'

const input = z.object({ text: z.string(), at: z.string().optional(), password: z.string().optional() })
const notes = hf.contract(
  'notes',
  { add: hf.command({ input, output: z.string(), http: { route: 'POST /notes' } }) },
  { principal: z.object({ id: z.string() }) },
)
const toSpeller = hf.edge(speller, { deadline: '${DEADLINE_MS}ms' })
const service = hf.service(notes, hf.sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  uses: [toSpeller],
  authenticate: apiKey({
    header: 'x-key',
    toPrincipal: async ({ credential, db }) =>
      (await db.query("select 'ada' as id, $1::text", [credential.slice(4)])).rows[0],
  }),
  authorize: { add: 'anyone' },
  handlers: {
    add: withPrepare(
      ({ call, input }) => call(toSpeller.fix, { text: input.text }),
      async ({ tx, input, prepared }) => {
        if (input.text === 'hang') await new Promise(() => {})
        await tx.query('select $1::text', [input.password ?? null])
        await tx.query('insert into notes values ($1, $2)', [prepared, input.at ?? null])
        debugger
        return (await tx.query('select text from notes order by 1')).rows.map(({ text }) => text).join()
      },
    ),
  },
})
const external = [hf.external(speller, { stub: new URL('./speller.ts', import.meta.url) })]
if (import.meta.main) {
  const onSpan = (span) => appendFileSync('spans', JSON.stringify(span))
  const mounted = await hf.mount(hf.system('app', { services: [service], external }), { onSpan })
  const server = express().use('/api', expressMiddleware(mounted)).listen(Number(process.argv[2]), () =>
    console.log('Listening on http://127.0.0.1:' + server.address().port))
  process.once('SIGTERM', () => mounted.drain(server).then(() => console.log('cleaned up')))
}
`,
  'seed.sql': `insert into notes values ('SQL')`,
  'bad.sql': `insert into notes values ('BAD'); select 1 / 0`,
  'seed.ts': `await fetch(process.env.HOLDFAST_DEV_URL + '/notes', {
    method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"text":"script"}' })`,
}

async function post(url: string, body: object, given = {}): Promise<Response> {
  const headers = { 'content-type': 'application/json', ...given }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

/** Waits for the span of the request, which ends last. */
async function readTrace(dev: DevProcess, response: Response): Promise<Trace> {
  const traceId = response.headers.get('traceparent')?.split('-')[1]
  return eventually(async () => {
    const trace = await callApi<Trace>(await dev.find(CONSOLE), 'GET /api/trace', { traceId })
    return trace.statusCode !== null && trace
  })
}

// On a push, the conformance suite for mounting covers each framework.
const FRAMEWORKS = byLevel({ push: ['hono'], full: ['express', 'fastify', 'hono', 'nestjs'] })

for (const framework of FRAMEWORKS) {
  test(`the example runs in ${framework}, with its user and the console`, OPTIONS, async (t) => {
    const start = fileURLToPath(import.meta.resolve('../../examples/mount/start.ts'))
    await using dev = startDev(t, await project(t, {}), ['--no-watch', start, framework], {
      DATABASE_URL: await freshPostgresUrl(),
    })
    const input = { id: 'o1', sku: 'mug' }
    const response = await post(`${await dev.find(LISTENING)}/api/orders`, input, {
      cookie: 'session=ada-session',
    })
    const { values } = await readTrace(dev, response)

    assert.deepEqual(Object.values(values), [
      { user: { id: 'ada' }, input, output: { cents: 1_200 } },
      { parameters: { $1: 'o1', $2: 'ada', $3: 1_200 } },
    ])
    assert.equal(await dev.stop(), 0)
  })
}

test('a file that starts no system is an error', OPTIONS, async (t) => {
  const { code, output } = await (await project(t, { 'main.cjs': '' })).holdfast('dev', 'main.cjs')

  assert.match(output, /main.cjs has not called `startWorker`/)
  assert.equal(code, 2)
})

test('an application on an embedded database', OPTIONS, async (t) => {
  const folder = await project(t, FILES)
  const port = await freePorts(1)
  const url = `http://127.0.0.1:${port}/api`
  await using dev = startDev(t, folder, ['main.ts', `${port}`, '--app-url', url])
  await dev.find(LISTENING)
  const consoleUrl = await dev.find(CONSOLE)
  const db = async (...args: string[]) => {
    const { code, out, errors } = await runCli(['db', ...args], {}, fileURLToPath(folder.url('.')))
    return { code, output: out + errors }
  }

  await t.test(
    'the explorer reaches it, its stub responds, and unused pages are hidden',
    async () => {
      const response = await callApi<ExplorerResponse>(consoleUrl, 'POST /api/operations/send', {
        method: 'POST',
        path: '/notes',
        headers: { 'content-type': 'application/json' },
        body: '{"text":"a"}',
      })
      const { unusedPages } = await callApi<Status>(consoleUrl, 'GET /api/status', {})

      assert.equal(response.body, '"A"', dev.output())
      assert.equal(
        unusedPages.join(),
        'overview,errors,slos,jobs,workflows,dead-letters,leaders,schedules,streams,consistency,shards',
      )
    },
  )

  await t.test(
    "PostgreSQL's message is shown, but no secret, and spans have no values",
    async () => {
      const response = await post(
        `${url}/notes`,
        { text: 'b', at: 'someday', password: 'hunter2' },
        { 'x-key': 'key-confidential' },
      )
      const trace = JSON.stringify(await readTrace(dev, response))

      await dev.find(
        /PostgreSQL 22007: invalid input syntax for type date: .{2}someday.{2} \(\S+\.ts:\d+\)/,
      )
      assert.match(trace, /"\$2":"someday"\},"databaseError":"22007/)
      assert.doesNotMatch(trace + dev.output(), /hunter2|confidential/)
      assert.doesNotMatch(
        readFileSync(folder.url('spans'), 'utf8') + (await response.text()),
        /someday/,
      )
    },
  )

  await t.test('seeded data and the addresses survive a reload', async () => {
    const address = folder.url('.holdfast/addresses/notes.db')
    const before = readFileSync(address, 'utf8')
    assert.equal((await db('seed')).code, 0)
    assert.equal((await db('seed', 'seed.sql')).code, 0)
    assert.match((await db('seed', 'bad.sql')).output, /division by zero/)
    appendFileSync(folder.url('main.ts'), '\n')
    await dev.find(LISTENING, 2)

    assert.match(dev.output(), /cleaned up/)
    assert.equal(await (await post(`${url}/notes`, { text: 'c' })).json(), 'A,C,SCRIPT,SQL')
    assert.equal(await dev.find(CONSOLE, 2), consoleUrl)
    // Another test can take the port during the restart.
    assert.equal(new URL((await db('url')).output).password, new URL(before).password)
    assert.equal(statSync(address).mode & 0o777, 0o600)
  })

  await t.test('a reset needs --yes and a stopped system', async () => {
    const data = folder.url('.holdfast/db/notes/data')
    assert.match((await db('reset', '--yes')).output, /Nothing was deleted/)
    assert.equal(await dev.stop(), 0)
    await db('reset')
    assert.ok(existsSync(data))
    await db('reset', '--yes')
    assert.ok(!existsSync(data))
  })
})

test('no deadline expires at a breakpoint, in a call or in a transaction', OPTIONS, async (t) => {
  await using dev = startDev(t, await project(t, FILES), ['main.ts', '0'], {
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: `${DEADLINE_MS}`,
    NODE_OPTIONS: '--inspect=127.0.0.1:0',
  })
  const url = `${await dev.find(LISTENING)}/api/notes`
  // The inspector alone does not turn deadlines off.
  assert.equal((await post(url, { text: 'hang' })).status, 504)
  // The first inspector is that of the supervisor.
  const socket = new WebSocket(await dev.find(/(ws:\S+)/, 2))
  using _ = { [Symbol.dispose]: () => socket.close() }
  const messages = on(socket, 'message')
  const send = (method: string): void => socket.send(JSON.stringify({ id: 1, method }))
  const receive = async (text: string): Promise<void> => {
    while (!String((await messages.next()).value?.[0].data).includes(text));
  }
  await once(socket, 'open')
  send('Debugger.enable')
  await receive('debuggerId')

  const pending = post(url, { text: 'a' })
  for (let pauses = 0; pauses < 2; pauses += 1) {
    await Promise.race([receive('Debugger.paused'), pending])
    await sleep(DEADLINE_MS + 1_500)
    send('Debugger.resume')
  }
  socket.close()
  const response = await pending

  assert.equal(await response.json(), 'A')
  const { errorCount, durationMs } = await readTrace(dev, response)
  assert.equal(errorCount, 0)
  assert.ok(durationMs > 2 * DEADLINE_MS)
})
