import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeInvalidIdentities, ServiceIdentities } from './service-identity.ts'

test('one-identity-per-service: only the exact identity of a name maps to that name', () => {
  const identities = new ServiceIdentities({
    identity: 'spiffe://shop.test/ns/{service:kebab}/sa/{service:kebab}',
    identities: { ledger: 'spiffe://shop.test/ns/finance/sa/books' },
  })

  assert.equal(identities.idOf('cartItems'), 'spiffe://shop.test/ns/cart-items/sa/cart-items')
  assert.equal(identities.nameOf('spiffe://shop.test/ns/cart-items/sa/cart-items'), 'cartItems')
  assert.equal(identities.nameOf('spiffe://shop.test/ns/finance/sa/books'), 'ledger')
  for (const id of [
    'spiffe://shop.test/ns/ledger/sa/ledger',
    'spiffe://shop.test/ns/cartItems/sa/cartItems',
    'spiffe://shop.test/ns/orders/sa/payments',
    'spiffe://shopxtest/ns/orders/sa/orders',
    'spiffe://shop.test/ns/orders/sa/orders/',
    'spiffe://shop.test/ns/%6frders/sa/%6frders',
    'spiffe://shop.test/ns/../sa/..',
    '',
  ])
    assert.equal(identities.nameOf(id), undefined, id)
})

test('a pattern needs a fixed trust domain, a placeholder and no wildcard', () => {
  assert.equal(
    describeInvalidIdentities({ identity: 'spiffe://a.b/{service}' }, 'spiffe'),
    undefined,
  )
  for (const identity of [
    'spiffe://a.b/orders',
    'spiffe://{service}.b/x',
    'spiffe://a.b/*/{service}',
    'spiffe://a.b/{name}/{service}',
    'https://a.b/{service}',
  ])
    assert.match(
      describeInvalidIdentities({ identity }, 'spiffe') ?? '',
      /must look like/,
      identity,
    )
  const identities = { a: 'spiffe://a.b/x', b: 'spiffe://a.b/x' }
  const shared = describeInvalidIdentities(
    { identity: 'spiffe://a.b/{service}', identities },
    'spiffe',
  )
  assert.match(shared ?? '', /two services/)
})
