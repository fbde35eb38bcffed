/**
 * Tests correct code that resembles a bug, and bugs that resemble correct code.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast'
import { jwt } from 'holdfast/jwt'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../../support/level.ts'
import { findFailure } from '../../../support/seeds.ts'

type Bug = 'unchecked-parent' | 'shared-cache' | 'repeated-number'

const Id = z.object({ id: z.int32() })
const Rows = z.array(z.record(z.string(), z.unknown()))
const read = <Input extends z.ZodObject>(route: `GET /${string}`, input: Input) =>
  query({ input, output: Rows, http: { route } })

const boards = contract(
  'boards',
  {
    create: command({
      input: z.object({ title: z.string(), visibility: z.enum(['public', 'private']) }),
      output: Rows,
      idempotencyKey: 'from-caller',
      http: { route: 'POST /boards' },
    }),
    get: read('GET /boards/:id', Id),
    getCard: read('GET /cards/:id', Id),
    getShared: read('GET /shared/:shareToken', z.object({ shareToken: z.uuid() })),
    getPlan: read('GET /plan', z.object({})),
    draw: command({
      input: z.object({}),
      output: z.object({ number: z.int() }),
      idempotencyKey: 'from-caller',
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

const database = sql({ migrations: new URL('./boards/', import.meta.url) })
const IS_VISIBLE = `(owner_id = $2 or visibility = 'public')`

function createBoards(bug?: Bug) {
  const cache = new Map<number, z.infer<typeof Rows>>()
  const own = service(boards, database, {
    authenticate: jwt({ toPrincipal: ({ sub }) => ({ id: sub }) }),
    authorize: {
      create: 'authenticated',
      get: 'authenticated',
      getCard: 'authenticated',
      getShared: 'authenticated',
      getPlan: 'authenticated',
    },
    handlers: {
      async create({ tx, input, principal }) {
        cache.clear()
        await tx.query(`insert into plans values ($1, 'free', 10) on conflict do nothing`, [
          principal?.id,
        ])
        const { rows } = await tx.query(
          'insert into boards (owner_id, title, visibility, color) values ($1, $2, $3, $4) returning id',
          [principal?.id, input.title, input.visibility, Math.random() < 0.5 ? 'red' : 'blue'],
        )
        await tx.query(`insert into cards (board_id, text) values ($1, 'Welcome')`, [
          rows[0]?.['id'],
        ])
        return [...rows]
      },
      async get({ tx, input: { id }, principal }) {
        const { rows } = await tx.query(
          `select id, title from boards where id = $1 and ${IS_VISIBLE}`,
          [id, principal?.id],
        )
        if (bug === 'shared-cache' && rows.length > 0) cache.set(id, [...rows])
        return cache.get(id) ?? [...rows]
      },
      async getCard({ tx, input: { id }, principal }) {
        const { rows } = await tx.query(
          `select cards.* from cards join boards on boards.id = board_id where cards.id = $1 and (${IS_VISIBLE} or $3)`,
          [id, principal?.id, bug === 'unchecked-parent'],
        )
        return [...rows]
      },
      async getShared({ tx, input }) {
        const { rows } = await tx.query('select id, title from boards where share_token = $1', [
          input.shareToken,
        ])
        return [...rows]
      },
      async getPlan({ tx, principal }) {
        const { rows } = await tx.query('select plan, credits from plans where user_id = $1', [
          principal?.id,
        ])
        return [rows[0] ?? { plan: 'free', credits: 10 }]
      },
      async draw({ tx }) {
        const { rows } = await tx.query(
          `select last from counter ${bug === 'repeated-number' ? '' : 'for update'}`,
        )
        await tx.query('update counter set last = last + 1')
        return { number: Number(rows[0]?.['last']) }
      },
    },
  })
  return system('boards', { services: [own] })
}

test('a public row, a link, a default response and a random color are no findings', async () => {
  const result = await simulate(createBoards(), { seeds: byLevel({ push: 3, full: 10 }) })

  assert.deepEqual(result.violations, [])
  for (const check of ['access', 'effects', 'races'])
    assert.ok(result.exercised?.checks?.[check], check)
})

for (const [bug, onlyStage, check, recorded] of [
  ['unchecked-parent', 'access', 'boards.getCard keeps users apart', 2],
  ['shared-cache', 'access', 'boards.get keeps users apart', 2],
  ['repeated-number', 'races', 'boards.draw has no race', 1],
] as const) {
  test(`${bug} is found`, async () => {
    const options = { onlyStage, allow: { data: ['boards.boards.color'] } }

    const { violations } = await findFailure({ recorded, searchUpTo: 10 }, (seeds) =>
      simulate(createBoards(bug), { ...options, seeds }),
    )

    assert.deepEqual([...new Set(violations.map((each) => each.check))], [check])
  })
}
