/**
 * Tests that other tools can read the exported documents. The official validators check the market
 * example, a contract that uses every feature, and documents with one deliberate error each.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import asyncApiSpecs from '@asyncapi/specs'
import { Validator } from '@seriousme/openapi-schema-validator'
import { z } from 'zod'
import { generateAsyncApi, generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { shop as kafkaShop } from '../../support/kafka-shop/system.ts'
import type { Json } from '../../../packages/dev/src/map/render/json.ts'
import { type JsonObject, toJson, buildMap } from '../../../packages/dev/src/map/index.ts'
import {
  contract,
  event,
  service,
  sql,
  type System,
  system,
} from '../../../packages/holdfast/src/model/index.ts'
import { writeEnvelope } from '../../../packages/holdfast/src/events/envelope/envelope.ts'
import { market } from '../../../examples/market/system.ts'
import { chain, buildSystem } from '../../support/map-systems.ts'
import { paymentsService, paymentsSystem } from '../../support/payments.ts'
import { travel } from '../../support/travel/system.ts'
import { aggregateTelemetry } from '../../support/aggregate-telemetry.ts'

// Both packages are CommonJS, and their types declare a default export that does not exist at run
// time.
const load = createRequire(import.meta.url)
const { Ajv }: typeof import('ajv') = load('ajv')
const { Ajv2020 }: typeof import('ajv/dist/2020.js') = load('ajv/dist/2020.js')
const formats: (ajv: unknown) => void = load('ajv-formats')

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

test('the export is valid AsyncAPI 3', () => {
  const isValid = compileAsyncApiValidator()

  for (const each of [...systems, kafkaShop])
    assert.ok(
      isValid(roundTrip(generateAsyncApi(each))),
      `${each.name}: ${JSON.stringify(isValid.errors)}`,
    )
  assert.equal(
    isValid({ ...roundTrip(generateAsyncApi(market)), channels: [] }),
    false,
    'an invalid document is rejected',
  )
  assert.equal(isValid({ ...roundTrip(generateAsyncApi(market)), asyncapi: '2.0.0' }), false)
})

test('the AsyncAPI export describes the topics that are published and consumed', () => {
  const { channels, operations } = Object(roundTrip(generateAsyncApi(kafkaShop)))
  const { address, messages } = channels['topic_shop.out']

  assert.equal(address, 'shop.out')
  assert.equal(messages['orders.shipped'].headers.properties.ce_type.const, 'orders.shipped')
  assert.equal(
    operations['ledger.receives.billing.invoiced'].channel.$ref,
    '#/channels/topic_shop.in',
  )
})

test('an emitted event matches its AsyncAPI schema, even if fields with defaults are omitted', () => {
  const Note = z.object({ id: z.string(), note: z.string().default('') })
  const shop = contract('shop', {
    noted: event({ payload: Note, version: 2, upcast: { 1: (old) => old } }),
  })
  const db = sql({ migrations: new URL('file:///nowhere/') })
  const document = roundTrip(
    generateAsyncApi(system('shop', { services: [service(shop, db, { handlers: {} })] })),
  )
  const { payload } = Object(document).components.messages['shop.noted']
  const ajv = new Ajv({ strict: false, allErrors: true })
  formats(ajv)
  const isValid = ajv.compile(payload)
  const message = {
    id: 'e1',
    edge: 'shop>mail',
    event: 'shop.noted',
    key: '',
    payload: { id: 'n1' },
    time: '2026-01-01T00:00:00.000Z',
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    hlc: '0123456789abcdef',
    version: 2,
    attempt: 1,
  }

  const written: unknown = JSON.parse(new TextDecoder().decode(writeEnvelope(message, 'shop')))

  assert.ok(isValid(written), JSON.stringify(isValid.errors))
  assert.equal(isValid({ ...Object(written), holdfastedge: undefined }), false)
})

function compileAsyncApiValidator() {
  const ajv = new Ajv({ strict: false, allErrors: true })
  formats(ajv)
  return ajv.compile(Object(asyncApiSpecs.schemasWithoutId['3.0.0']))
}

test("the map's JSON matches its published schema with declared, observed and unbounded values", () => {
  const schema = JSON.parse(readFileSync('docs/reference/map.schema.json', 'utf8'))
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
