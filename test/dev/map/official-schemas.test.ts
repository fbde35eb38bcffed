/**
 * Tests that other tools can read the exported documents. The official validators check the market
 * example, a contract that uses every feature, and documents with one deliberate error each.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import type { Json } from '../../../packages/dev/src/map/render/json.ts'
import { type JsonObject, toJson, buildMap } from '../../../packages/dev/src/map/index.ts'
import type { System } from '../../../src/services/model/system.ts'
import { market } from '../../../examples/market/system.ts'
import { chain, buildSystem } from '../../support/map-systems.ts'
import { paymentsService, paymentsSystem } from '../../support/payments.ts'
import { travel } from '../../support/travel/system.ts'
import { aggregateTelemetry } from '../../support/aggregate-telemetry.ts'

// The package is CommonJS, and its types declare a default export that does not exist at run time.
const load = createRequire(import.meta.url)
const { Ajv2020 }: typeof import('ajv/dist/2020.js') = load('ajv/dist/2020.js')

const systems: readonly System[] = [market, paymentsSystem(paymentsService())]

/** Returns the document as another program would parse it. */
function roundTrip(document: Json | JsonObject): Record<string, unknown> {
  return JSON.parse(JSON.stringify(document))
}

test('the export is valid OpenAPI 3.1', async () => {
  for (const each of systems) {
    const { valid, errors } = await new Validator().validate(
      roundTrip(generateOpenApi(each, { internal: true })),
    )

    assert.deepEqual([valid, errors], [true, undefined], each.name)
  }
})

test('the OpenAPI validator rejects an operation with no responses and a parameter with no location', async () => {
  const broken = roundTrip(generateOpenApi(market))
  broken['paths'] = {
    '/orders': { get: { parameters: [{ name: 'id' }] } },
  }

  assert.equal((await new Validator().validate(broken)).valid, false)
})

test("the map's JSON matches its published schema with declared, observed and unbounded values", () => {
  const schema = JSON.parse(readFileSync('docs/services/reference/map.schema.json', 'utf8'))
  const isValid = new Ajv2020({ strict: true, allErrors: true, allowUnionTypes: true }).compile(
    schema,
  )
  const observation = aggregateTelemetry([
    {
      type: 'call.completed',
      edge: 'payments>provider.charge',
      outcome: 'ok',
      attempts: 1,
      durationMs: 9,
    },
    { type: 'event.delivered', edge: 'orders>inventory', event: 'orders.placed', lagMs: 9 },
    {
      type: 'call.completed',
      edge: 'ledger>bank.pay',
      outcome: 'unknown',
      attempts: 1,
      durationMs: 9,
    },
  ])
  const loop = buildSystem({ ...chain(['a', 'b']), b: { calls: { a: {} }, route: 'GET /b' } })
  const busy = { ratePerSecond: 5, capacityPerSecond: { orders: 90 } }

  for (const each of [
    buildMap(market),
    buildMap(travel),
    buildMap(market, { ...busy, availability: { provider: 0.99 }, observation }),
    buildMap(loop, { ratePerSecond: 1 }),
  ])
    assert.ok(isValid(roundTrip(toJson(each))), JSON.stringify(isValid.errors))
  assert.equal(
    isValid({ ...roundTrip(toJson(buildMap(market))), undeclaredEdges: [1] }),
    false,
    'an invalid document is rejected',
  )
})
