/**
 * The process that `validation-memory.pg.test.ts` attacks. It has one route for each schema
 * library.
 */
import { scope } from 'arktype'
import type { Schema } from 'holdfast'
import { command, contract, serve, service, sql, system } from 'holdfast/services'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'

const fields = <const T>(text: T) => ({ f0: text, f1: text, f2: text, f3: text, f4: text })

const Row = z.object(fields(z.string()))
const Tree: z.ZodType = z.lazy(() => z.array(z.union([Row, Row.extend({ rows: Tree })])))
const zod = z
  .object({
    rows: z.array(Row),
    record: z.record(z.string(), Row),
    strict: Row.strict(),
    union: z.array(z.union([Row, z.array(Row), z.email()])),
    tree: Tree,
  })
  .partial()

const ValibotRow = v.object(fields(v.string()))
const ValibotTree: v.GenericSchema = v.array(
  v.union([ValibotRow, v.object({ ...ValibotRow.entries, rows: v.lazy(() => ValibotTree) })]),
)
const valibot = v.partial(
  v.object({
    rows: v.array(ValibotRow),
    record: v.record(v.string(), ValibotRow),
    strict: v.strictObject(ValibotRow.entries),
    union: v.array(v.union([ValibotRow, v.array(ValibotRow), v.pipe(v.string(), v.email())])),
    tree: ValibotTree,
  }),
)

const { arktype } = scope({
  row: fields('string'),
  node: { ...fields('string'), rows: 'node[]' },
  arktype: {
    'rows?': 'row[]',
    'record?': { '[string]': 'row' },
    'strict?': { ...fields('string'), '+': 'reject' },
    'union?': '(row | row[] | string.email)[]',
    'tree?': 'node[]',
  },
}).export()

const OtherRow = z3.object(fields(z3.string()))
const OtherTree: z3.ZodType = z3.lazy(() => z3.array(OtherRow.extend({ rows: OtherTree })))
const zod3 = z3
  .object({
    rows: z3.array(OtherRow),
    record: z3.record(OtherRow),
    strict: OtherRow.strict(),
    union: z3.array(z3.union([OtherRow, z3.array(OtherRow), z3.string().email()])),
    tree: OtherTree,
  })
  .partial()

const accept = (name: string, input: Schema) =>
  command({ input, http: { route: `POST /${name}`, form: true } })
const orders = contract('orders', {
  zod: accept('zod', zod),
  valibot: accept('valibot', valibot),
  arktype: accept('arktype', arktype),
  zod3: accept('zod3', zod3),
  other: accept('other', { '~standard': zod3['~standard'] }),
})
const database = sql({ migrations: new URL('../../dev/testing/migrations/', import.meta.url) })
const ordersService = service(orders, database, {
  authorize: {
    zod: 'anyone',
    zod3: 'anyone',
    valibot: 'anyone',
    arktype: 'anyone',
    other: 'anyone',
  },
  handlers: {
    zod: () => {},
    zod3: () => {},
    valibot: () => {},
    arktype: () => {},
    other: () => {},
  },
})
const { origin } = await serve(system('arrays', { services: [ordersService] }))
process.on('disconnect', () => process.exit())
process.send?.(origin)
