import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseEndpointConfig } from './endpoint-config.ts'

test('parses one origin or a comma-separated list', () => {
  assert.deepEqual(parseEndpointConfig('http://a:8080'), {
    kind: 'origins',
    origins: ['http://a:8080'],
  })
  assert.deepEqual(parseEndpointConfig('http://a:8080, https://b'), {
    kind: 'origins',
    origins: ['http://a:8080', 'https://b'],
  })
})

test('parses DNS and SRV discovery', () => {
  assert.deepEqual(parseEndpointConfig('dns+http://payments.internal:8080'), {
    kind: 'dns',
    host: 'payments.internal',
    port: 8080,
  })
  assert.deepEqual(parseEndpointConfig('dns+http://payments.internal'), {
    kind: 'dns',
    host: 'payments.internal',
    port: 80,
  })
  assert.deepEqual(parseEndpointConfig('srv+http://_payments._tcp.internal'), {
    kind: 'srv',
    name: '_payments._tcp.internal',
  })
})

for (const text of [
  'example.org',
  'http://a/path',
  'ftp://a',
  'http://a,',
  'dns+https://a',
  'srv+http://a:8080',
  Array.from({ length: 33 }, (_, n) => `http://a${n}`).join(','),
])
  test(`rejects '${text.slice(0, 30)}'`, () => {
    assert.equal(parseEndpointConfig(text), undefined)
  })
