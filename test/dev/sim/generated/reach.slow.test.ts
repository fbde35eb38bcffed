/**
 * Tests that the exploration of a program gets past its roles, rate limits and forms, and that a second search builds on the first.
 */
import assert from 'node:assert/strict'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { test, type TestContext } from 'node:test'
import { system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { project } from '../../../support/sim-project.ts'

const post = (properties: object, type = 'application/json') => ({
  post: { requestBody: { content: { [type]: { schema: { properties } } } } },
})

const OPENAPI = {
  openapi: '3.0.0',
  paths: {
    '/register': post({ email: {}, password: {} }),
    '/rooms': post({ name: {} }),
    '/rooms/{id}/photo': post(
      { file: { type: 'string', format: 'binary' } },
      'multipart/form-data',
    ),
    '/cards': post({ holder: {} }),
    '/bookings': post({ roomId: { type: 'integer' }, cardId: { type: 'integer' } }),
    '/vouchers': post({ code: {} }),
  },
}

const APP = `import express from 'express'
import pg from 'pg'
const pool = new pg.Pool()
const one = async (text, ...values) => (await pool.query(text, values)).rows[0]
const reply = (s, row, status = 404) => (row ? s.json(row) : s.sendStatus(status))
let openAt = 0
express().use(express.json())
  .post('/register', async (q, s) => {
    if (Date.now() < openAt) return s.set('retry-after', '5').sendStatus(429)
    openAt = Date.now() + 5000
    reply(s, await one('insert into users (email) values ($1) returning token', q.body.email))
  })
  .use(async (q, s, next) => {
    q.user = await one("select * from users where 'Bearer ' || token = $1", q.get('authorization'))
    q.user ? next() : s.sendStatus(401)
  })
  .post('/rooms', async (q, s) => reply(s, q.user.role === 'MANAGER' && await one('insert into rooms (name) values ($1) returning id', q.body.name), 403))
  .post('/rooms/:id/photo', express.raw({ type: '*/*' }), async (q, s) => {
    const form = await new Response(q.body, { headers: q.headers }).formData()
    reply(s, await one('update rooms set photo = $2 where id::text = $1 returning id', q.params.id, form.get('file').type))
  })
  .post('/cards', async (q, s) => reply(s, await one('insert into cards (user_id, holder) values ($1, $2) returning id', q.user.id, q.body.holder)))
  .post('/bookings', async (q, s) => {
    if (!(await one('select from cards where id = $1 and user_id = $2', q.body.cardId, q.user.id))) return s.sendStatus(404)
    reply(s, await one('update rooms set is_booked = true where id = $1 and not is_booked returning id', q.body.roomId), 409)
  })
  .post('/vouchers', (q, s) => s.status(400).json({ message: 'code is unknown' }))
  .listen(80)`

const SCHEMA = `create type role as enum ('GUEST', 'MANAGER');
create table users (id serial primary key, email text, role role default 'GUEST', token uuid default gen_random_uuid());
create table rooms (id serial primary key, name text, photo text, is_booked bool default false);
create table cards (id serial primary key, user_id int, holder text)`

async function createHotel(t: TestContext, app = APP) {
  const files = await project(t, {
    'app.js': app,
    'schema.sql': SCHEMA,
    'openapi.json': JSON.stringify(OPENAPI),
    'app.sim.js': `const url = (name) => new URL(name, import.meta.url)
export const scenario = { faults: [], programs: { app: { entry: url('app.js'), schema: url('schema.sql'), openapi: url('openapi.json') } } }`,
  })
  await symlink(new URL('../../../../node_modules', import.meta.url), files.url('node_modules'))
  const { scenario } = await import(files.url('app.sim.js').href)
  return { files, scenario }
}

test('every operation succeeds, except one for which the summary names the field to set', async (t) => {
  const { scenario } = await createHotel(t)

  const { violations, exercised } = await simulate(system('hotel', { services: [] }), {
    ...scenario,
    seeds: 4,
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(exercised?.obstacles, {
    'app POST /vouchers': `400 "code is unknown". Give it a valid value: generate: { fields: { 'app POST /vouchers.code': () => … } }`,
  })
})

test("a request that needs the sender's own card is tried with another user's card", async (t) => {
  // Only a user who has a card can use that of another, and so learn its holder.
  const app = APP.replace(
    "'select from cards where id = $1 and user_id = $2', q.body.cardId, q.user.id)",
    "'select from cards where user_id = $1', q.user.id)",
  ).replace(
    "returning id', q.body.roomId)",
    "returning (select holder from cards where id = $2)', q.body.roomId, q.body.cardId)",
  )
  const { scenario } = await createHotel(t, app)

  const { violations } = await simulate(system('hotel', { services: [] }), {
    ...scenario,
    seeds: 4,
  })

  assert.match(violations[0]?.detail ?? '', /another user read a row of app\.cards/)
})

test('after an edit, the first seed attacks the changed code, and its token replays without the corpus', async (t) => {
  const { files } = await createHotel(t)
  const unlocked = `reply(s, await one('select from rooms where id = $1 and not is_booked', q.body.roomId) && await one("update rooms set is_booked = true, name = name || '!' where id = $1 returning id", q.body.roomId), 409)`

  const first = await files.sim('--seeds', '4', '--strict')
  const source = await readFile(files.url('app.js'), 'utf8')
  await writeFile(
    files.url('app.js'),
    source.replace(/reply.*is_booked = true.*/, () => unlocked),
  )
  const second = await files.sim('--seeds', '1')
  const other = await createHotel(t, await readFile(files.url('app.js'), 'utf8'))
  const replayed = await other.files.holdfast(
    'replay',
    /holdfast replay (\S+)/.exec(second.output)?.[1] ?? '',
  )

  assert.equal(first.code, 3, first.output)
  assert.match(
    first.output,
    /^no violation\. NOT CHECKED: app POST \/vouchers has never succeeded\.$/m,
  )
  assert.match(
    second.output,
    /FAIL app POST \/bookings: .*\n.* is held before the commit of `update rooms/,
  )
  assert.match(replayed.output, /✗ app POST \/bookings has no race/)
})
