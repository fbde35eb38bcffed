/**
 * The import ignored the path in `servers`, and an address with a path was rejected.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recordingClient } from '../../../support/external-service.ts'
import { importContract } from '../../../support/import-contract.ts'

const paths = {
  '/charges': { get: { operationId: 'list', responses: { 200: { description: 'ok' } } } },
}
const document = { openapi: '3.1.0', servers: [{ url: 'https://pay.example/v7' }], paths }

for (const [url, expected] of [
  ['http://api:1', '/v7/charges'],
  ['http://api:1/v7', '/v7/charges'],
  ['http://api:1/sandbox/v8/', '/sandbox/v8/charges'],
] as const) {
  test(`the address ${url} requests ${expected}`, async () => {
    const { operation } = await importContract(document)
    const { outcome, sent } = await recordingClient(['api'], undefined, { url })

    assert.equal((await outcome(operation('list'), {})).kind, 'ok')
    assert.deepEqual([sent[0]?.origin, sent[0]?.path], ['http://api:1', expected])
  })
}
