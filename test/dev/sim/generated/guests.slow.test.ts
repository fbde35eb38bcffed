/**
 * Tests that an exploration gets through a flow in which one user invites others.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { system } from 'holdfast'
import { openPgliteMemory as postgres } from '../../../../packages/dev/src/pglite/index.ts'
import { Campaign, simulateEach } from '../../../../packages/dev/src/sim/index.ts'
import { project } from '../../../support/sim-project.ts'

const post = (properties: object) => ({
  post: { requestBody: { content: { 'application/json': { schema: { properties } } } } },
})

const PATHS = {
  '/register': post({ email: {}, password: {} }),
  '/trips': post({ seats: { type: 'integer', minimum: 1 } }),
  '/trips/{id}/invites': { post: {} },
  '/invites/accept': post({ code: {} }),
  '/trips/{id}/riders': { post: {} },
}

const APP = `import express from 'express'
import pg from 'pg'
const pool = new pg.Pool()
const one = async (text, ...values) => (await pool.query(text, values)).rows[0]
const need = (row, status) => row || Promise.reject(status)
const member = async (q) => need(await one('select 1 from members where trip_id = $1 and user_id = $2', Number(q.params.id) || 0, q.user.id), 404)
express().use(express.json())
  .post('/register', async (q, s) => s.json(await one('insert into users (email) values ($1) returning token', q.body.email)))
  .use(async (q, s, next) => {
    q.user = await need(await one("select * from users where 'Bearer ' || token = $1", q.get('authorization')), 401)
    next()
  })
  .post('/trips', async (q, s) => s.json(await one(
    'with trip as (insert into trips (seats) values ($1) returning id) insert into members select id, $2 from trip returning trip_id as id', q.body.seats, q.user.id)))
  .post('/trips/:id/invites', async (q, s) => s.json(await member(q) && await one('insert into invites (trip_id) values ($1) returning code', q.params.id)))
  .post('/invites/accept', async (q, s) => {
    const invite = await need(await one('select * from invites where code = $1', q.body.code), 404)
    await need(!invite.is_used, 409)
    await need(await one('insert into members (trip_id, user_id) values ($1, $2) on conflict do nothing returning 1', invite.trip_id, q.user.id), 409)
    s.json(await one('update invites set is_used = true where code = $1 returning trip_id', q.body.code))
  })
  .post('/trips/:id/riders', async (q, s) => {
    await member(q)
    const { seats } = await one('select seats from trips where id = $1', q.params.id)
    await need((await one('select count(*)::int from riders where trip_id = $1', q.params.id)).count < seats, 409)
    s.json(await need(await one('insert into riders (trip_id, user_id) values ($1, $2) on conflict do nothing returning trip_id', q.params.id, q.user.id), 409))
  })
  .use((status, q, s, next) => s.sendStatus(Number(status) || 500))
  .listen(80)`

const SCHEMA = `create table users (id serial primary key, email text, token uuid default gen_random_uuid());
create table trips (id serial primary key, seats int);
create table members (trip_id int, user_id int, primary key (trip_id, user_id));
create table riders (like members including all);
create table invites (code text primary key default md5(random()::text), trip_id int, is_used bool default false)`

test('two guests race for one invitation, and a guest races the owner for the last seat', async (t) => {
  const files = await project(t, {
    'app.js': APP,
    'schema.sql': SCHEMA,
    'openapi.json': JSON.stringify({ openapi: '3.0.0', paths: PATHS }),
  })
  await symlink(new URL('../../../../node_modules', import.meta.url), files.url('node_modules'))
  const [entry, schema, openapi] = [
    files.url('app.js'),
    files.url('schema.sql'),
    files.url('openapi.json'),
  ]
  const options = {
    programs: { app: { entry, schema, openapi } },
    onlyStage: 'races',
    postgres,
    campaign: new Campaign(),
  } as const
  const found = new Set<string>()

  for (let seed = 1; seed <= 6 && found.size < 2; seed += 1) {
    const [result] = await simulateEach(system('trips', { services: [] }), {
      ...options,
      seeds: [seed],
    })
    for (const { check } of result?.violations ?? []) found.add(check)
  }

  assert.deepEqual([...found].toSorted(), [
    'app POST /invites/accept has no race',
    'app POST /trips/{id}/riders has no race',
  ])
})
