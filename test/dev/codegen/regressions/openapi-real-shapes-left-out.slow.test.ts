/**
 * The import rejected OpenAPI 3.0, skipped forms, PATCH and a GET with an empty form, and succeeded
 * with an empty contract.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { importOpenApi } from '../../../../packages/dev/src/codegen/index.ts'
import { recordingClient, requestText } from '../../../support/external-service.ts'
import { importContract } from '../../../support/import-contract.ts'

function accepts(type: string, properties: object): object {
  const content = { [type]: { schema: { type: 'object', properties } } }
  return { requestBody: { content }, responses: { 200: { description: 'ok' } } }
}

const cents = { cents: { type: 'integer' } }
const item = {
  post: accepts('application/x-www-form-urlencoded', cents),
  patch: accepts('application/json', cents),
  get: accepts('application/x-www-form-urlencoded', {}),
}

for (const openapi of ['3.0.3', '3.1.0']) {
  test(`OpenAPI ${openapi}: a form, a PATCH and a GET with an empty form are imported`, async () => {
    const { operation, warnings } = await importContract({ openapi, paths: { '/charges': item } })
    const { outcome, sent } = await recordingClient(['api'])

    await outcome(operation('postCharges'), { cents: 1 })
    await outcome(operation('patchCharges'), { cents: 2 })
    await outcome(operation('getCharges'), {})

    assert.deepEqual(warnings, [])
    assert.deepEqual(sent.map(requestText), [
      'POST /charges cents=1',
      'PATCH /charges {"cents":2}',
      'GET /charges',
    ])
  })
}

test('a document without any supported operation is an error that gives the reasons', () => {
  const paths = { '/files': { post: accepts('multipart/form-data', cents) } }

  const result = importOpenApi({ openapi: '3.1.0', paths }, 'api')

  assert.match(typeof result === 'string' ? result : '', /no operation to import.*multipart/)
})
