import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { recordingClient, requestText, respond } from '../../../../test/support/external-service.ts'
import { command, contract, type HttpRoute, query } from '../../model/contract.ts'
import { edge } from '../../model/edge.ts'
import { external } from '../../../services/model/system.ts'
import { decodeExternalRequest } from './decode-request.ts'

const item = z.object({ id: z.int(), tags: z.array(z.string()).optional() })
const input = z.object({
  id: z.string().optional(),
  ids: z.union([z.array(z.int()), z.literal('')]).optional(),
  words: z.array(z.string()).optional(),
  items: z.array(item).optional(),
  item: item.optional(),
  labels: z.record(z.string(), z.string()).optional(),
  isLive: z.boolean().optional(),
})
type Input = z.infer<typeof input>
type Route = Omit<HttpRoute<never, keyof Input>, 'errorStatus'>

async function send(http: Route, value: Input, handler = respond(200)) {
  const api = contract('api', { it: command({ input, idempotencyKey: () => 'k1', http }) })
  const { outcome, sent } = await recordingClient(['api'], handler)
  const result = await outcome(edge(api, { only: 'all', deadline: '5s' }).it, value)
  return { api, result, sent }
}

const form = { route: 'POST /a', form: true, style: 'brackets' } as const
const CASES: readonly [Route, Input, string][] = [
  [{ route: 'PATCH /a/:id.json' }, { id: 'x/y', ids: [1] }, 'PATCH /a/x%2Fy.json {"ids":[1]}'],
  [{ route: 'POST /a/:id\\:cancel', basePath: '/v2' }, { id: 'x' }, 'POST /v2/a/x:cancel {}'],
  [{ route: 'GET /a' }, { ids: [1, 2], isLive: false }, 'GET /a?ids=1&ids=2&isLive=false'],
  [{ route: 'GET /a', style: 'comma' }, { ids: [1, 2] }, 'GET /a?ids=1%2C2'],
  [
    { route: 'GET /a', style: { ids: 'pipe', words: 'space' } },
    { ids: [1, 2], words: ['a', 'b'] },
    'GET /a?ids=1%7C2&words=a%20b',
  ],
  [{ route: 'GET /a', style: 'brackets' }, { item: { id: 1 } }, 'GET /a?item%5Bid%5D=1'],
  [
    { route: 'POST /a', query: ['isLive'] },
    { id: 'x', isLive: true },
    'POST /a?isLive=true {"id":"x"}',
  ],
  [{ route: 'DELETE /a', query: [] }, { id: 'x' }, 'DELETE /a {"id":"x"}'],
  [
    { route: 'PATCH /a', body: 'items' },
    { id: 'x', items: [{ id: 1 }] },
    'PATCH /a?id=x [{"id":1}]',
  ],
  [
    { route: 'POST /a', form: true },
    { id: 'a&b=+', words: ['1'] },
    'POST /a id=a%26b%3D%2B&words=1',
  ],
  [
    form,
    { items: [{ id: 1, tags: ['2'] }], labels: { 0: '3' } },
    'POST /a items[0][id]=1&items[0][tags][0]=2&labels[0]=3',
  ],
  [form, { ids: '' }, 'POST /a ids='],
  [
    { ...form, body: 'item' },
    { id: 'x', item: { id: 1, tags: ['a'] } },
    'POST /a?id=x id=1&tags[0]=a',
  ],
  [
    { ...form, style: { items: 'repeat-json', item: 'json' } },
    { items: [{ id: 1 }], item: { id: 2 } },
    'POST /a items=%7B%22id%22%3A1%7D&item=%7B%22id%22%3A2%7D',
  ],
]

for (const [http, value, expected] of CASES) {
  test(`encodes and decodes ${expected}`, async () => {
    const { api, sent } = await send(http, value)

    assert.equal(requestText(sent[0]), expected)
    const decoded = decodeExternalRequest(api, sent[0] ?? assert.fail())
    assert.deepEqual([decoded?.input, decoded?.idempotencyKey], [value, 'k1'])
  })
}

test("fields and the key go in the provider's headers, and the key is not sent twice", async () => {
  const headers = { id: 'X-Account', ids: 'X-Ids' }
  const contentType = 'application/merge-patch+json'
  const http = { route: 'PATCH /a', headers, contentType, idempotencyHeader: 'Request-Id' } as const

  const { api, sent } = await send(http, { id: 'x', ids: [1, 2] })

  const [request = assert.fail()] = sent
  const expected = {
    'x-account': 'x',
    'x-ids': '1,2',
    'request-id': 'k1',
    'content-type': contentType,
  }
  assert.partialDeepStrictEqual(request.headers, expected)
  assert.deepEqual(
    [requestText(request), request.headers['idempotency-key']],
    ['PATCH /a {}', undefined],
  )
  const decoded = decodeExternalRequest(api, request)
  assert.deepEqual([decoded?.input, decoded?.idempotencyKey], [{ id: 'x', ids: [1, 2] }, 'k1'])
})

test('ambiguous-values-are-rejected: a value that would change the meaning of the request is not sent', async () => {
  const cases: readonly [Route, Input, RegExp][] = [
    [form, { labels: { 'a][b': 'c' } }, /labels\.a]\[b: .* brackets/],
    [form, { words: [] }, /words: .* empty array/],
    [{ route: 'POST /a', form: true }, { item: { id: 1 } }, /item: .* not an object/],
    [{ route: 'GET /a', style: 'comma' }, { words: ['a,b'] }, /words\.0: .* separates items/],
    [{ route: 'GET /a', headers: { id: 'X-Id' } }, { id: 'a\r\nx: y' }, /id: .* printable ASCII/],
  ]
  await Promise.all(
    cases.map(async ([http, value, message]) => {
      const { result, sent } = await send(http, value)
      assert.match(result.kind === 'failed' ? result.error.detail : '', message)
      assert.equal(sent.length, 0)
    }),
  )
})

const read = (route: HttpRoute['route']) => query({ input, output: z.unknown(), http: { route } })

test('the decoder prefers a literal route, and ignores unknown ones', () => {
  const api = contract('api', { one: read('GET /a/:id'), search: read('GET /a/search') })
  const nameOf = (path: string): string | undefined =>
    decodeExternalRequest(api, { method: 'GET', path, headers: {}, body: undefined })?.operation
      .name

  assert.deepEqual(['/a/search', '/a/1', '/b'].map(nameOf), ['search', 'one', undefined])
})

test('a route that cannot work is rejected when it is declared', () => {
  const cases: readonly [Route, RegExp][] = [
    [{ route: 'GET /a', basePath: '/v1/../x' }, /basePath/],
    [{ route: 'GET /a', form: true }, /GET request has no body/],
    [{ route: 'POST /:id', query: ['id'] }, /'id' can be in only one/],
    [{ route: 'POST /a', headers: { id: 'Authorization' } }, /'Authorization' is not a header/],
    [{ route: 'POST /a', headers: { id: 'Idempotency-Key' } }, /two values/],
    [{ route: 'POST /a', idempotencyHeader: 'Key' }, /needs an idempotencyKey/],
  ]
  for (const [http, message] of cases)
    assert.throws(() => external(contract('api', { it: command({ input, http }) })), message)
})
