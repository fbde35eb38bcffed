import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatRoutes } from './format-routes.ts'

test('the banner lists at most 20 routes, and says where the others are', () => {
  const routes = Array.from({ length: 23 }, (_, index) => `GET /${index}`)

  assert.deepEqual(formatRoutes(routes, 'http://a').slice(19), [
    'GET    /19',
    'and 3 more, listed at http://a/',
  ])
  assert.equal(formatRoutes(routes.slice(0, 20), 'http://a').length, 20)
  assert.deepEqual(formatRoutes([], 'http://a'), ['no public routes'])
})
