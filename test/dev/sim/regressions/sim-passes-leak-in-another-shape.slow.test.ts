/** The access check follows a user's values into a response of any shape. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast'
import { download } from 'holdfast/http'
import { jwt } from 'holdfast/jwt'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const Id = z.object({ visitId: z.uuid() })
const byId = { input: Id, refuses: { notFound: z.object({}) } }
const vet = contract(
  'vet',
  {
    record: command({
      input: z.object({ diagnosis: z.string() }),
      output: Id,
      idempotencyKey: 'from-caller',
      http: { route: 'POST /visits' },
    }),
    renamed: query({
      ...byId,
      output: z.object({ finding: z.string() }),
      http: { route: 'GET /visits/:visitId' },
    }),
    text: query({
      ...byId,
      output: download({ contentType: 'text/plain' }),
      http: { route: 'GET /visits/:visitId/letter' },
    }),
    count: query({
      input: z.object({}),
      output: z.object({ open: z.boolean() }),
      http: { route: 'GET /hours' },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)
const database = sql({
  migrations: new URL('./sim-passes-leak-in-another-shape/', import.meta.url),
})
const READ = 'select diagnosis from visits where id = $1 and (user_id = $2 or $3)'

async function check(leak?: 'renamed' | 'text') {
  const own = service(vet, database, {
    authenticate: jwt(),
    authorize: {
      record: 'authenticated',
      renamed: 'authenticated',
      text: 'authenticated',
      count: 'authenticated',
    },
    handlers: {
      async record({ tx, input, principal }) {
        const text = 'insert into visits (user_id, diagnosis) values ($1, $2) returning id'
        const { rows } = await tx.query(text, [principal?.id, input.diagnosis])
        return { visitId: String(rows[0]?.['id']) }
      },
      async renamed({ tx, input, principal, refuse }) {
        const [visit] = (await tx.query(READ, [input.visitId, principal?.id, leak === 'renamed']))
          .rows
        return visit ? { finding: String(visit['diagnosis']) } : refuse.notFound({})
      },
      async text({ tx, input, principal, refuse }) {
        const [visit] = (await tx.query(READ, [input.visitId, principal?.id, leak === 'text'])).rows
        return visit ? { body: `Diagnosis: ${String(visit['diagnosis'])}.` } : refuse.notFound({})
      },
      count: () => ({ open: true }),
    },
  })
  return simulate(system('clinic', { services: [own] }), { seeds: 1, faults: [] })
}

for (const leak of ['renamed', 'text'] as const)
  test(`a leak is found in a ${leak} response`, async () => {
    assert.equal((await check(leak)).violations[0]?.check, `vet.${leak} keeps users apart`)
  })

test('without a leak, only the attempts that could have found one are counted', async () => {
  const { violations, exercised } = await check()

  assert.deepEqual(violations, [])
  // Two operations, each anonymously and as another user.
  assert.equal(exercised?.checks?.['access'], 4)
})
