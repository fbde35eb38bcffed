/**
 * Tests the exported routes. A real nginx must choose the same service as Holdfast's gateway.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Contract, contract, query, service, type System, system } from 'holdfast/services'
import { z } from 'zod'
import { generateNginxRoutes } from '../../../packages/dev/src/deploy/index.ts'
import { createGateway } from '../../../src/services/host/gateway.ts'
import { freePorts } from '../../support/free-ports.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { startNginx } from '../../support/nginx-server.ts'

const REQUEST = { headers: {}, signal: AbortSignal.any([]), readBody: () => new Uint8Array() }

function systemOf(routesByService: Readonly<Record<string, readonly string[]>>): System {
  const services = Object.entries(routesByService).map(([name, routes]) => {
    const each = <T>(value: (route: never) => T) =>
      Object.fromEntries(routes.map((route, index) => [`op${index}`, value(route as never)]))
    const declared: Contract = contract(
      name,
      each((route) => query({ input: z.unknown(), output: z.null(), http: { route } })),
    )
    return service(declared, noDatabase, {
      authorize: each(() => 'anyone' as const),
      handlers: each(() => () => null),
    })
  })
  return system('shop', { services, http: { basePath: '/v1.0' } })
}

const overlapping = systemOf({
  one: ['GET /a/:x', 'PUT /a/:x', 'GET /:x/b/c', 'POST /a/:x/:y'],
  two: ['GET /a/b', 'POST /a/:x', 'PUT /a/:x/c', 'GET /a/b/:x', 'DELETE /:x/:y/:z'],
})

test('nginx sends each request to the service that the gateway chooses', async () => {
  const names = ['one', 'two']
  const first = await freePorts(names.length)
  const upstreams = names.map(
    (name, index) => `
      upstream shop_${name} { server 127.0.0.1:${first + index}; }
      server {
        listen 127.0.0.1:${first + index};
        add_header seen "${name} $request_uri $http_x_forwarded_for";
        return 204;
      }`,
  )
  await using nginx = await startNginx(
    [],
    (port) =>
      `${upstreams.join('')} server { listen 127.0.0.1:${port};\n${generateNginxRoutes(overlapping)} }`,
  )
  const hosts = names.map(
    (name) => [name, { handlePublic: async () => ({ status: 200, headers: { name } }) }] as const,
  )
  const gateway = createGateway(overlapping, new Map(hosts) as never)

  for (const target of ['a/b', 'a/z%20z?q=1', 'a/b/c', 'a/z/c', 'a/b/z', 'z/b/c', 'a/z/z']) {
    const path = `/v1.0/${target}`
    const { allow = '' } = (await gateway({ ...REQUEST, method: 'OPTIONS', path })).headers
    for (const method of allow.replace(', OPTIONS', '').split(', ')) {
      const { name } = (await gateway({ ...REQUEST, method, path })).headers
      const { headers } = await fetch(nginx.origin + path, { method })
      assert.equal(headers.get('seen'), `${name} ${path} 127.0.0.1`, `${method} ${path}`)
    }
  }
  const statusOf = async (path: string) =>
    (await fetch(nginx.origin + path, { method: 'HEAD' })).status
  assert.deepEqual(
    await Promise.all(['/v1.0/unknown', '/v1x0/a/z', '/readyz'].map(statusOf)),
    [204, 404, 404],
  )
})

test('one process answers a preflight request for the methods of the others', async () => {
  const { services } = overlapping
  const gateway = createGateway({ ...overlapping, services: services.slice(0, 1) }, new Map(), {
    allServices: services,
  })

  const { headers } = await gateway({ ...REQUEST, method: 'OPTIONS', path: '/v1.0/a/z' })

  assert.equal(headers['allow'], 'GET, HEAD, POST, PUT, OPTIONS')
})

test('routes that a proxy could get wrong are not exported', () => {
  assert.throws(() => generateNginxRoutes(systemOf({ one: ['GET /a;b'] })), /differently/)
})
