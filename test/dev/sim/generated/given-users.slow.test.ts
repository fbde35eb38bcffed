/** Tests a system whose users and items are rows that no operation creates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast'
import { apiKey } from 'holdfast/auth'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { project } from '../../../support/sim-project.ts'

const Id = z.object({ id: z.uuid() })
const refuses = { notFound: z.object({}) }
const errorStatus = { notFound: 404 } as const
const rentals = contract(
  'rentals',
  {
    reserve: command({
      input: z.object({}),
      output: Id,
      idempotencyKey: 'from-caller',
      http: { route: 'POST /rentals' },
    }),
    pickUp: command({
      input: Id,
      refuses,
      http: { route: 'POST /rentals/:id/pickup', errorStatus },
    }),
    get: query({
      input: Id,
      output: Id,
      refuses,
      http: { route: 'GET /rentals/:id', errorStatus },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

const as = (name: string) => ({ headers: { authorization: `Bearer ${name}` } })

test('a setup inserts the users, and a row is read by its creator after staff have changed it', async (t) => {
  const files = await project(t, {
    'db/0001_rentals.sql': `
      create table users (id text primary key);
      create table rentals (id uuid primary key default gen_random_uuid(), owner text, status text)`,
  })
  const rentalsService = service(rentals, sql({ migrations: files.url('db/') }), {
    authenticate: apiKey({
      toPrincipal: async ({ credential, db }) =>
        (await db.query('select id from users where id = $1', [credential])).rows[0],
    }),
    authorize: {
      reserve: ({ principal }) => principal.id !== 'clerk',
      pickUp: ({ principal }) => principal.id === 'clerk',
      get: 'authenticated',
    },
    handlers: {
      async reserve({ tx, principal }) {
        const text = `insert into rentals (owner, status) values ($1, 'reserved') returning id`
        return (await tx.query<{ id: string }>(text, [principal?.id])).rows[0] ?? assert.fail()
      },
      async pickUp({ tx, input, refuse }) {
        const text = `update rentals set status = 'out' where id = $1`
        return (await tx.query(text, [input.id])).rowCount > 0 ? undefined : refuse.notFound({})
      },
      async get({ tx, input, principal, refuse }) {
        const text = `select id from rentals where id = $1 and owner = $2 and status = 'out'`
        const { rows } = await tx.query<{ id: string }>(text, [input.id, principal?.id])
        return rows[0] ?? refuse.notFound({})
      },
    },
  })

  const { violations, exercised } = await simulate(system('shop', { services: [rentalsService] }), {
    seeds: 1,
    faults: [],
    generate: {
      async setup(w) {
        await w.sql('rentals')`insert into users values (${'ada'}), ('clerk')`
        return { ada: as('ada'), clerk: as('clerk') }
      },
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(exercised?.obstacles, {})
})
