import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, query } from '../../calls/model/contract.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import type { Schema } from '../../core/model/schema.ts'
import { createRouter } from './router.ts'

const any: Schema = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
}
const shop = contract('shop', {
  item: query({ input: any, output: any, http: { route: 'GET /items/:id' } }),
  newest: query({ input: any, output: any, http: { route: 'GET /items/newest' } }),
  part: query({ input: any, output: any, http: { route: 'GET /items/:id/parts/:part' } }),
})
const handlers = { item: () => 1, newest: () => 1, part: () => 1 }
const shopService = service(shop, sql({ migrations: new URL('file:///nowhere/') }), {
  authorize: { item: 'anyone', newest: 'anyone', part: 'anyone' },
  handlers,
})
const find = createRouter(shopService)

/** Returns the operation name and parameters, or the kind of route if no operation matched. */
function match(method: string, path: string): unknown {
  const route = find(method, path)
  return route.kind === 'operation' ? [route.operation.name, route.params] : route.kind
}

test('each operation has a default route', () => {
  assert.deepEqual(match('POST', '/shop/item'), ['item', {}])
  assert.deepEqual(match('POST', '/shop/item?x=/shop/newest'), ['item', {}])
})

test('a path without parameters is found by lookup instead of pattern matching', () => {
  const one = find('POST', '/shop/item')
  const other = find('POST', '/shop/item')
  const matched = [find('GET', '/items/7'), find('GET', '/items/7')]

  // A pattern match creates a new route object for each request, but a lookup returns a shared one.
  assert.equal(one, other)
  assert.equal(find('GET', '/items/newest'), find('GET', '/items/newest'))
  assert.notEqual(matched[0], matched[1])
})

test('a declared route extracts its path parameters', () => {
  assert.deepEqual(match('GET', '/items/7'), ['item', { id: '7' }])
  assert.deepEqual(match('GET', '/items/7/parts/8?all'), ['part', { id: '7', part: '8' }])
})

test('routing-ignores-declaration-order: a literal segment wins over a parameter', () => {
  assert.deepEqual(match('GET', '/items/newest'), ['newest', {}])
})

test('only-declared-routes-are-public: public clients can reach only declared routes, not internal ones', () => {
  const findPublic = createRouter(shopService, 'public')
  const matchPublic = (method: string, path: string): unknown => {
    const route = findPublic(method, path)
    return route.kind === 'operation' ? [route.operation.name, route.params] : route.kind
  }

  assert.deepEqual(matchPublic('GET', '/items/7'), ['item', { id: '7' }])
  assert.deepEqual(matchPublic('POST', '/shop/item'), 'unknown')
  assert.deepEqual(matchPublic('POST', '/holdfast/events'), 'unknown')
  assert.deepEqual(matchPublic('POST', '/items/newest'), 'other method')
})

test('a path that matches no route is unknown', () => {
  for (const path of [
    '/',
    '',
    '/shop',
    '/shop/',
    '/shop/item/',
    '//shop/item',
    '/items/',
    '/SHOP/item',
  ]) {
    assert.equal(match('POST', path), 'unknown', path)
  }
})

test('a wrong method is distinguished from an unknown path', () => {
  assert.deepEqual(find('GET', '/shop/item'), { kind: 'other method', allow: 'POST' })
  assert.equal(match('GET', '/holdfast/events'), 'other method')
  assert.equal(match('POST', '/holdfast/events'), 'events')
})
