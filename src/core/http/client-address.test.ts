/**
 * Tests how a client is identified from its peer address and `X-Forwarded-For` header.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientKey, parseAddressRange } from './client-address.ts'

const proxies = ['10.0.0.0/8', 'fd00::/8', '192.0.2.1'].map(
  (text) => parseAddressRange(text) ?? assert.fail(text),
)

for (const [peer, forwardedFor, key] of [
  ['203.0.113.7', undefined, '203.0.113.7'],
  ['::ffff:203.0.113.7', undefined, '203.0.113.7'],
  ['::FFFF:cb00:7107', undefined, '203.0.113.7'],
  ['2001:db8:0:1:aaaa::1', undefined, '2001:db8:0:1::/64'],
  ['2001:0DB8:0000:0001::', undefined, '2001:db8:0:1::/64'],
  ['fe80::1%eth0', undefined, 'fe80:0:0:0::/64'],
  [undefined, '1.1.1.1', 'unknown'],
  ['192.0.2.2', '1.1.1.1', '192.0.2.2'],
  ['192.0.2.1', '1.1.1.1', '1.1.1.1'],
  ['::ffff:10.1.2.3', '6.6.6.6, 1.1.1.1, 10.0.0.2', '1.1.1.1'],
  ['10.0.0.1', '10.0.0.9, 1.1.1.1', '1.1.1.1'],
  ['10.0.0.1', '1.1.1.1:4711', '1.1.1.1'],
  ['fd00::1', '[2001:db8::1]:4711', '2001:db8:0:0::/64'],
  ['10.0.0.1', '6.6.6.6, garbage', '10.0.0.1'],
  ['10.0.0.1', undefined, '10.0.0.1'],
] as const) {
  test(`peer ${peer} with X-Forwarded-For ${forwardedFor} is the client ${key}`, () => {
    assert.equal(clientKey(peer, forwardedFor, proxies), key)
  })
}

test('malformed ranges are rejected', () => {
  for (const text of [
    '',
    'true',
    '*',
    '1',
    '10.0.0',
    '10.0.0.1.',
    '10.0.0.256',
    '010.0.0.1',
    '10.0.0.0/',
    '10.0.0.0/33',
    '::/129',
    '1::2::3',
  ])
    assert.equal(parseAddressRange(text), undefined, text)
})
