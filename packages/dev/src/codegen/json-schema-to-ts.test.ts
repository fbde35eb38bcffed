import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { jsonSchemaToTs } from './json-schema-to-ts.ts'

const toTs = (schema: z.ZodType): string => jsonSchemaToTs(z.toJSONSchema(schema))

test('properties are readonly, and are optional or quoted where needed', () => {
  const schema = z.object({ id: z.uuid(), 'a-b': z.int().optional() })

  assert.equal(toTs(schema), '{ readonly id: string; readonly "a-b"?: number }')
})

test('enums, literals, nullable types and alternatives become unions', () => {
  assert.equal(toTs(z.enum(['a', 'b']).nullable()), '"a" | "b" | null')
  assert.equal(toTs(z.union([z.literal(7), z.boolean(), z.literal(7)])), '7 | boolean')
})

test('arrays, tuples and records have element types', () => {
  assert.equal(toTs(z.array(z.enum(['a', 'b']))), 'readonly ("a" | "b")[]')
  assert.equal(toTs(z.tuple([z.string(), z.int()])), 'readonly [string, number]')
  assert.equal(toTs(z.record(z.string(), z.int())), 'Readonly<Record<string, number>>')
})

test('recursive and unsupported schemas become unknown', () => {
  const Tree = z.object({
    get children() {
      return z.array(Tree)
    },
  })

  assert.match(toTs(Tree), /^\{ readonly children: readonly \(\{ .*unknown.*\}\)\[\] \}$/)
  assert.equal(jsonSchemaToTs({ allOf: [] }), 'unknown')
  assert.equal(jsonSchemaToTs({ $ref: '#/nowhere' }), 'unknown')
})
