/** Anyone may ask for a reset code, but nobody may delete another's account. */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { project } from '../../../support/sim-project.ts'

const withBody = (...fields: string[]) => ({
  post: {
    requestBody: {
      content: {
        'application/json': {
          schema: { properties: Object.fromEntries(fields.map((each) => [each, {}])) },
        },
      },
    },
  },
})

// As in NestJS, only the protected routes have `security`.
const OPENAPI = {
  openapi: '3.0.0',
  components: { securitySchemes: { bearer: { type: 'http', scheme: 'bearer' } } },
  paths: {
    '/register': withBody('email', 'password'),
    '/forgot-password': withBody('email'),
    '/me': { get: { security: [{ bearer: [] }] } },
    '/members/{email}': { delete: {} },
  },
}

const APP = `import express from 'express'
import pg from 'pg'
const pool = new pg.Pool()
const one = async (text, ...values) => (await pool.query(text, values)).rows[0]
const reply = (s, row, status) => (row ? s.json(row) : s.sendStatus(status))
const token = (q) => q.get('authorization')?.slice(7)
express().use(express.json())
  .get('/openapi.json', (q, s) => s.json(${JSON.stringify(OPENAPI)}))
  .post('/register', async (q, s) => reply(s, await one('insert into members (email, password) values ($1, md5($2)) on conflict do nothing returning token', q.body.email, q.body.password), 409))
  .post('/forgot-password', async (q, s) => reply(s, await one('update members set reset_code = gen_random_uuid() where email = $1', q.body.email), 200))
  .get('/me', async (q, s) => reply(s, await one('select email from members where token = $1', token(q)), 401))
  .delete('/members/:email', async (q, s) => reply(s, await one('delete from members where email = $1 and (token = $2 or $3) returning id', q.params.email, token(q), process.env.BUG === 'true'), 404))
  .listen(80)`

const SCHEMA =
  'create table members (id serial primary key, email text unique, password text, token text default gen_random_uuid(), reset_code text)'

for (const [hasBug, expected] of [
  [false, []],
  [true, ['gym DELETE /members/{email} keeps users apart']],
] as const)
  test(
    hasBug ? 'an unguarded deletion is reported' : 'asking for a reset code is no finding',
    async (t) => {
      const files = await project(t, { 'app.js': APP, 'schema.sql': SCHEMA })
      await symlink(new URL('../../../../node_modules', import.meta.url), files.url('node_modules'))
      const gym = {
        entry: files.url('app.js'),
        schema: files.url('schema.sql'),
        openapi: '/openapi.json',
        env: { BUG: String(hasBug) },
      } as const

      const { violations, exercised } = await simulate(system('gym', { services: [] }), {
        programs: { gym },
        seeds: 4,
        faults: [],
      })

      assert.deepEqual([...new Set(violations.map(({ check }) => check))], expected)
      assert.ok(hasBug || exercised?.attacks?.['gym POST /forgot-password by other users'])
    },
  )
