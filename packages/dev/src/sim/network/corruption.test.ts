import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { corruptResponse } from './corruption.ts'

const fraction = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })

test('corrupted-body-is-never-json: a corrupted body is never valid JSON, for all three kinds of corruption', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fraction, (value, random) => {
      const body = new TextEncoder().encode(JSON.stringify(value))

      const response = corruptResponse({ status: 200, headers: {}, body }, random)

      assert.throws(() => JSON.parse(new TextDecoder().decode(response.body)))
    }),
  )
})

test('corrupted-body-is-never-json: a response without a body is replaced by a 502 from a proxy', async () => {
  await fc.assert(
    fc.property(fraction, (random) => {
      const { status } = corruptResponse(
        { status: 204, headers: {}, body: new Uint8Array() },
        random,
      )

      assert.equal(status, 502)
    }),
  )
})
