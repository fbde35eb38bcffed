import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matchRoute } from './route.ts'

test('a parameter matches one segment and is not decoded', () => {
  assert.deepEqual(matchRoute('GET /orders/:orderId', '/orders/a%2Fb'), { orderId: 'a%2Fb' })
})

test('a path with a different length, a different segment or an empty segment does not match', () => {
  for (const path of ['/orders', '/orders/1/2', '/order/1', '/orders/']) {
    assert.equal(matchRoute('GET /orders/:orderId', path), undefined)
  }
})
