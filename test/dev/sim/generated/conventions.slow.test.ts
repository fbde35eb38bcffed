/**
 * Tests that an exploration follows the usual conventions of an API, and reports none of them.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { project } from '../../../support/sim-project.ts'

const post = (properties: object) => ({
  post: { requestBody: { content: { 'application/json': { schema: { properties } } } } },
})

const PATHS = {
  '/csrf': { get: {} },
  '/users': post({ email: {}, password: {} }),
  '/sessions/password': post({ email: {}, password: {} }),
  '/password/recovery': post({}),
  '/password/reset': post({ code: {} }),
  '/jars/{id}/tips': post({ cents: { type: 'integer' } }),
  '/events': { get: { responses: { 200: { content: { 'text/event-stream': {} } } } } },
  '/poll': { get: {} },
}

const APP = `import express from 'express'
import pg from 'pg'
const pool = new pg.Pool().on('error', () => {})
const reply = async (s, text, ...values) => {
  const [row] = (await pool.query(text, values)).rows
  row ? s.json(row) : s.sendStatus(404)
}
express().use(express.json())
  .get('/csrf', (q, s) => s.cookie('XSRF-TOKEN', 'secret').json({}))
  .use((q, s, next) => (q.get('x-xsrf-token') === 'secret' ? next() : s.sendStatus(403)))
  .post('/users', (q, s) => reply(s, 'insert into users (email) values ($1) returning email', q.body.email))
  .post('/sessions/password', (q, s) => reply(s, 'select token from users where email = $1', q.body.email))
  .post('/password/reset', (q, s) => reply(s, 'delete from tokens where code::text = $1 returning 1', q.body.code))
  .use(async (q, s, next) => {
    ;[q.user] = (await pool.query("select id from users where 'Bearer ' || token = $1", [q.get('authorization')])).rows
    q.user ? next() : s.sendStatus(401)
  })
  .post('/password/recovery', (q, s) => reply(s, 'insert into tokens (user_id) values ($1) returning code', q.user.id))
  .post('/jars/:id/tips', (q, s) => reply(s, 'insert into tips values ($1, $2) returning 1', q.params.id, q.body.cents))
  .get('/events', (q, s) => s.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: 1\\\\n\\\\n'))
  .get('/poll', () => {})
  .listen(80)`

const SCHEMA = `create table users (id serial primary key, email text, token uuid default gen_random_uuid());
create table tokens (code uuid primary key default gen_random_uuid(), user_id int);
create table tips (jar text, cents int)`

test('a CSRF token, a reset code, an ID in a path and routes that never end give no finding', async (t) => {
  const files = await project(t, {
    'app.js': APP,
    'schema.sql': SCHEMA,
    'openapi.json': JSON.stringify({ openapi: '3.0.0', paths: PATHS }),
  })
  await symlink(new URL('../../../../node_modules', import.meta.url), files.url('node_modules'))
  const app = {
    entry: files.url('app.js'),
    schema: files.url('schema.sql'),
    openapi: files.url('openapi.json'),
  }

  const { violations, exercised } = await simulate(system('tips', { services: [] }), {
    programs: { app },
    generate: { skip: ['app GET /poll'] },
    faults: ['response-loss'],
    seeds: 2,
  })

  assert.deepEqual(violations, [])
  const missed = Object.entries(exercised?.operations ?? {}).filter(([, times]) => times === 0)
  assert.deepEqual(missed, [['app GET /poll', 0]])
})
