/**
 * Tests `holdfast sim` on a program without a workload, from a recording and from an OpenAPI document.
 */
import assert from 'node:assert/strict'
import { readFile, symlink } from 'node:fs/promises'
import { test, type TestContext } from 'node:test'
import { system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { findFailure } from '../../../support/seeds.ts'
import { type Project, project } from '../../../support/sim-project.ts'

const START = `import express from 'express'
import pg from 'pg'
const pool = new pg.Pool()
const one = async (text, ...values) => (await pool.query(text, values)).rows[0]
const app = express().use(express.json())
`

/** Any user can read any note. */
const NOTES = `${START}
app.post('/register', async (q, s) => s.json(await one('insert into users (email) values ($1) returning token', q.body.email)))
app.use(async (q, s, next) => {
  q.user = await one("select id from users where 'Bearer ' || token = $1", q.get('authorization'))
  q.user ? next() : s.sendStatus(401)
})
app.post('/notes', async (q, s) => s.json(await one('insert into notes (user_id, text) values ($1, $2) returning id', q.user.id, q.body.text)))
app.get('/notes/:id', async (q, s) => s.json(await one('select id, text from notes where id::text = $1', q.params.id)))
app.listen(3000)`

const SCHEMA = `create table users (id serial primary key, email text, token uuid default gen_random_uuid());
create table notes (id serial primary key, user_id int references users, text text)`

/** Stands for the project's HTTP tests. Its server needs no database. */
const TESTS = `import express from 'express'
const server = express().use(express.json(), (q, s) => s.json(q.path === '/register' ? { token: 'private-token' } : { id: 77 })).listen(0)
const send = (path, body, headers) => fetch('http://localhost:' + server.address().port + path, {
  method: body ? 'POST' : 'GET', body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } })
await send('/register', { email: 'private@corp.test', password: 'private-password' })
await send('/notes', { text: 'hello' }, { authorization: 'Bearer private-token' })
await send('/notes/77', undefined, { authorization: 'Bearer private-token' })
server.close()`

const OPENAPI = `openapi: 3.0.3
servers: [{ url: 'https://production.example.com' }]
paths:
  /register: { post: { requestBody: { content: { application/json: { schema: { properties: { email: {}, password: {} } } } } } } }
  /notes: { post: { requestBody: { content: { application/json: { schema: { properties: { text: {} } } } } } } }
  /notes/{id}: { get: {} }`

async function createProject(t: TestContext, files: Record<string, string>): Promise<Project> {
  const created = await project(t, { 'app.js': NOTES, 'schema.sql': SCHEMA, ...files })
  await symlink(new URL('../../../../node_modules', import.meta.url), created.url('node_modules'))
  return created
}

const scenario = (options = ''): string => `export const scenario = { ${options}
  programs: { app: { entry: new URL('app.js', import.meta.url), schema: new URL('schema.sql', import.meta.url) } } }`

test("a recording of the project's tests has no credentials, and is enough to find and replay a bug", async (t) => {
  const files = await createProject(t, { 'tests.js': TESTS, 'app.sim.js': scenario() })

  await files.holdfast('sim', 'record', 'notes', '--', process.execPath, 'tests.js')
  const { code, output } = await files.sim('--seeds', '1')

  assert.doesNotMatch(await readFile(files.url('notes.recording.json'), 'utf8'), /private/)
  assert.equal(code, 1, output)
  assert.match(
    output,
    /another user read a row of app\.notes[^]*holdfast replay hf1\.1\.none\.access\.q/,
  )
  assert.match(await readFile(files.url('.holdfast/sim/1.html'), 'utf8'), /As another user:/)
})

test("requests from an OpenAPI document sign in, pass IDs on, and never go to the document's server", async (t) => {
  const files = await createProject(t, { 'openapi.yaml': OPENAPI })
  const app = {
    entry: files.url('app.js'),
    schema: files.url('schema.sql'),
    openapi: files.url('openapi.yaml'),
  }

  const { violations } = await findFailure({ recorded: 1, searchUpTo: 3 }, (seeds) =>
    simulate(system('plain', { services: [] }), {
      programs: { app },
      seeds,
      faults: [],
    }),
  )

  assert.deepEqual(
    [...new Set(violations.map(({ check }) => check))],
    ['app GET /notes/{id} keeps users apart'],
  )
})

test('a crash is directed at the first start, which random faults never reach', async (t) => {
  const files = await createProject(t, {
    'app.js': `${START}
if (!(await one('select from users'))) {
  await one('insert into users default values')
  await one('create table settings ()')
}
await one('select from settings')
app.use((q, s) => s.end()).listen(3000)`,
    'app.sim.js': scenario(
      "faults: ['crash'], workload: (w) => w.concurrently(1, () => w.request('app', { path: '/' })),",
    ),
  })

  const { code, output } = await files.sim('--seeds', '10')

  assert.equal(code, 1, output)
  assert.match(output, /FAIL {2}“every service starts again after a crash in its first start”/)
  assert.match(output, /app crashed at a commit of its first start/)
})
