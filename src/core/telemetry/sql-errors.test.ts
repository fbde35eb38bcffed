/** The errors have the forms that Prisma 5 to 7 and Sequelize 6 throw. `sql-clients.pg.test.ts` runs the others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { redactFields, redactMessage } from './redact.ts'

const named = (name: string, message: string, fields: object = {}): Error =>
  Object.assign(new Error(message), { name, ...fields })

const prisma = (kind: string, explanation: string, fields?: object): Error =>
  named(`PrismaClient${kind}Error`, `\ncreate({ id: "s3cr3t" })\n\n${explanation}`, fields)

const rawQuery = (meta: object): Error => prisma('KnownRequest', 's3cr3t', { code: 'P2010', meta })

const fromAdapter = (originalCode: string, originalMessage: string): Error =>
  named('DriverAdapterError', originalMessage, {
    cause: { originalCode, originalMessage, detail: 's3cr3t' },
  })

const sequelize = (code: string, message: string): Error =>
  named('SequelizeDatabaseError', message, {
    original: named('error', message, { code, severity: 'ERROR' }),
  })

const PRINTED = String.raw`PostgresError { code: "23514", message: "violates \"short\"", detail: Some("s3cr3t") }`

const CASES: readonly (readonly [name: string, error: Error, expected: RegExp])[] = [
  ['a Prisma adapter', fromAdapter('23514', 'violates "short"'), /^violates "short" \(23514\)$/],
  [
    'a conversion in Prisma',
    rawQuery({ driverAdapterError: fromAdapter('22P02', 's3cr3t') }),
    /22P02/,
  ],
  ['a column in Prisma 5', rawQuery({ code: '42703', message: 'no "emial"' }), /emial/],
  ['a duplicate in Prisma 5', rawQuery({ code: '23505', message: '(s3cr3t)' }), /unique violation/],
  [
    'a raw check in Prisma 5',
    rawQuery({ code: '23514', message: 'ERROR: short\nDETAIL: s3cr3t' }),
    /^short/,
  ],
  ["a model's check in Prisma 5", prisma('UnknownRequest', PRINTED), /^violates "short"/],
  ['a range in Prisma 5', prisma('KnownRequest', 's3cr3t', { code: 'P2020' }), /P2020/],
  ['an argument of Prisma', prisma('Validation', 'Unknown argument `x`.'), /^Unknown argument/],
  ['a column in Sequelize', sequelize('42703', 'no "emial"'), /emial.*42703/],
  ['a conversion in Sequelize', sequelize('22P02', 's3cr3t'), /22P02/],
]

for (const [name, error, expected] of CASES)
  test(`the error of ${name} is described without its values`, () => {
    assert.match(redactMessage(error), expected)
    assert.doesNotMatch(JSON.stringify(redactFields(error)), /s3cr3t/)
  })

test("an application's error with a severity keeps its message", () => {
  assert.equal(redactMessage(named('AppError', 'no stock', { severity: 'high' })), 'no stock')
})
