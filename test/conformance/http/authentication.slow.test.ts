/**
 * Tests how CORS, cookies, webhooks and OpenAPI combine with `authenticate` and `authorize`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Validator } from '@seriousme/openapi-schema-validator'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { apiKey, sessionCookie } from 'holdfast/auth'
import { signWebhook, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'

const APP = 'https://app.example'
const SESSION = 'c2Vzc2lvbg+/=='
const empty = { input: z.object({}), output: z.string() }
const accounts = contract(
  'accounts',
  {
    signIn: command({ ...empty, http: { route: 'POST /session' } }),
    me: query({ ...empty, http: { route: 'GET /me' } }),
    close: command({
      ...empty,
      refuses: { gone: z.null() },
      http: { route: 'POST /close', form: true, errorStatus: { gone: 404 } },
    }),
    hook: command({
      ...empty,
      idempotencyKey: 'from-caller',
      http: { route: 'POST /hook', webhook: { scheme: 'standard' } },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

function toPrincipal({ credential }: { readonly credential: string }): object | undefined {
  return credential === SESSION ? { id: 'ann' } : undefined
}

function createSystem(hookRule: 'anyone' | 'authenticated' = 'anyone') {
  const own = service(accounts, sql({ migrations: new URL('./migrations/', import.meta.url) }), {
    authenticate: [
      sessionCookie({ name: 'sid', toPrincipal }),
      apiKey({ header: 'x-api-key', toPrincipal }),
    ],
    authorize: { signIn: 'anyone', me: 'authenticated', close: () => true, hook: hookRule },
    handlers: {
      signIn: ({ response }) => {
        response.setCookie('sid', SESSION)
        return ''
      },
      me: ({ principal, response }) => {
        response.setHeader('Cache-Control', 'max-age=60')
        return principal?.id ?? ''
      },
      close: ({ refuse }) => refuse.gone(null),
      hook: ({ principal }) => principal?.id ?? 'nobody',
    },
  })
  return system('accounts', {
    services: [own],
    http: { cors: { origins: [APP], credentials: true } },
  })
}

test('a session from setCookie works from a listed origin, and a webhook ignores credentials', async () => {
  const seen: unknown[] = []

  const { violations } = await simulate(createSystem(), {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      const send = (method: string, path: string, headers: Record<string, string>) =>
        world.request('accounts', { method, path, headers: { origin: APP, ...headers } })
      const denied = await send('GET', '/me', {})
      const { cookies } = await send('POST', '/session', {})
      const cookie = cookies[0]?.split(';')[0] ?? ''
      const me = await send('GET', '/me', { cookie })
      const preflight = await send('OPTIONS', '/me', {})
      const hook = await send('POST', '/hook', {
        ...signWebhook('standard', { id: 'a', body: '' }),
        'x-api-key': 'wrong',
      })
      seen.push(
        [denied.status, denied.headers['access-control-allow-origin']],
        [me.json(), me.headers['vary']],
        [
          preflight.status,
          preflight.headers['access-control-allow-headers']?.includes('x-api-key'),
        ],
        (await send('POST', '/close', { cookie })).status,
        (await send('POST', '/close', { cookie, origin: 'https://evil.example' })).status,
        hook.json(),
      )
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(seen, [
    [401, APP],
    ['ann', 'cookie, x-api-key, origin'],
    [204, true],
    404,
    403,
    'nobody',
  ])
})

test('a webhook cannot require a principal', () => {
  assert.throws(() => createSystem('authenticated'), /'hook' is a webhook/)
})

function at(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((inner, key) => Reflect.get(Object(inner), key), value)
}

test('OpenAPI has the security schemes, and the 401 and 403 responses of each rule', async () => {
  const document = generateOpenApi(createSystem())
  const describe = (path: string, method: string): unknown => {
    const operation = at(document, 'paths', path, method)
    const statuses = Object.keys(Object(at(operation, 'responses')))
    return [at(operation, 'security'), statuses.filter((each) => each === '401' || each === '403')]
  }
  const either = [{ sessionCookie: [] }, { apiKey: [] }]

  assert.deepEqual(await new Validator().validate({ ...document }), { valid: true })
  assert.deepEqual(at(document, 'components', 'securitySchemes'), {
    sessionCookie: { type: 'apiKey', in: 'cookie', name: 'sid' },
    apiKey: { type: 'apiKey', in: 'header', name: 'x-api-key' },
  })
  assert.deepEqual(describe('/session', 'post'), [[{}, ...either], ['401']])
  assert.deepEqual(describe('/me', 'get'), [either, ['401']])
  assert.deepEqual(describe('/close', 'post'), [either, ['401', '403']])
  assert.deepEqual(describe('/hook', 'post'), [[], ['401']])
})
