/** The exploration gets to the end of a flow, however many other operations there are. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, type HandlerExecutor, query, service, sql, system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { decodeSequence } from '../../../../packages/dev/src/sim/requests/sequence.ts'
import { byLevel } from '../../../support/level.ts'

const KINDS =
  'office team vendor project budget currency country vehicle policy label folder device holiday grade region unit template reason venue skill'
const database = sql({
  migrations: new URL('./sim-workload-misses-four-step-flow/', import.meta.url),
})

/** The name, the fields and the statements of each operation. It refuses if its first statement finds no row. */
const OPERATIONS: readonly (readonly [string, readonly string[], ...string[]])[] = [
  ['open', ['title'], `insert into claims (title) values ($1) returning id as "claimId"`],
  [
    'attach',
    ['claimId', 'shop'],
    'insert into receipts select id, $2 from claims where id = $1 returning shop',
  ],
  [
    'submit',
    ['claimId'],
    `update claims set status = 'submitted' where id = $1 and status = 'open' and id in (select claim_id from receipts) returning status`,
  ],
  // Without `for update`, two requests both pay.
  [
    'pay',
    ['claimId'],
    `select from claims where id = $1 and status = 'submitted'`,
    `update claims set status = 'paid' where id = $1`,
    'insert into payouts values ($1)',
  ],
  ...KINDS.split(' ').flatMap((kind) => {
    const [id, own] = [`${kind}Id`, `where id = $1 and kind = '${kind}'`]
    return [
      [
        `${kind}Create`,
        ['label'],
        `insert into settings (kind, label) values ('${kind}', $1) returning id as "${id}"`,
      ],
      [`${kind}Get`, [id], `select label from settings ${own}`],
      [`${kind}Rename`, [id, 'label'], `update settings set label = $2 ${own} returning label`],
      [`${kind}Remove`, [id], `delete from settings ${own} returning kind`],
    ] as const
  }),
]

interface Context {
  readonly tx: HandlerExecutor
  readonly input: Readonly<Record<string, string>>
  readonly refuse: { no(details: object): unknown }
}

const operations = OPERATIONS.map(([name, fields]) => {
  const input = z.object(
    Object.fromEntries(fields.map((each) => [each, each.endsWith('Id') ? z.uuid() : z.string()])),
  )
  const shape = { input, output: z.record(z.string(), z.string()), refuses: { no: z.object({}) } }
  return [
    name,
    name.endsWith('Get') ? query(shape) : command({ ...shape, idempotencyKey: 'from-caller' }),
  ]
})
const handlers = OPERATIONS.map(([name, fields, first = '', ...others]) => [
  name,
  async ({ tx, input, refuse }: Context) => {
    const values = fields.map((each) => input[each])
    const [row] = (await tx.query(first, values)).rows
    for (const text of row ? others : []) await tx.query(text, values)
    return row ?? refuse.no({})
  },
])
const expenses = contract('expenses', Object.fromEntries(operations))
const company = system('company', {
  services: [
    service(expenses, database, { authorize: {}, handlers: Object.fromEntries(handlers) }),
  ],
})

for (const first of byLevel({ push: [1], full: [1, 11, 21, 31, 41, 51, 61, 71, 81, 91] }))
  test(`from seed ${first}, a double payout among 84 operations is found, with a flow of at most six requests`, async () => {
    const { violations, exercised } = await simulate(company, {
      seeds: [first, first + 1],
      faults: [],
    })
    const [violation] = violations

    assert.equal(violation?.check, 'expenses.pay has no race')
    assert.equal(Object.values(exercised?.operations ?? {}).filter(Boolean).length, 84)
    assert.ok(decodeSequence(violation.sequence ?? '').steps.length <= 6)
  })
