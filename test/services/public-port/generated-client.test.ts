/** Public routes understand the requests of their generated client and of a browser: query strings, HEAD and OPTIONS. */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { contract, fetchHandler, query, service, system } from 'holdfast/services'
import { z } from 'zod'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { withCors } from '../../../src/services/server/http/cors.ts'
import { noDatabase, startServices } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'

const Filter = z.object({
  tags: z.array(z.string()).optional(),
  paid: z.boolean().optional(),
  price: z.object({ max: z.number() }).nullable().optional(),
})
const Removal = z.object({ id: z.number(), dryRun: z.string().optional() })
const items = contract('items', {
  list: query({ input: Filter, output: Filter, http: { route: 'GET /items' } }),
  remove: query({ input: Removal, output: Removal, http: { route: 'DELETE /items/:id' } }),
})
const own = service(items, noDatabase, {
  authorize: { list: 'anyone', remove: 'anyone' },
  handlers: { list: ({ input }) => input, remove: ({ input }) => input },
})

type Fetch = (url: string, init?: RequestInit) => Promise<Response>
type Client = Readonly<
  Record<'list' | 'remove', (input: object) => Promise<{ readonly kind: string }>>
>

const source = stripTypeScriptTypes(generateClient(items))
const { itemsClient }: { itemsClient: (options: object) => Client } = await import(
  `data:text/javascript,${encodeURIComponent(source)}`
)

async function start(): Promise<Fetch> {
  const world = new ManualWorld()
  const { sendPublic } = await startServices(world, [own])
  const handler = fetchHandler(
    withCors(system('shop', { services: [own] }), async (request) => {
      const { status, text } = await sendPublic(request)
      return { status, headers: {}, body: Buffer.from(text) }
    }),
  )
  return (url, init) => world.run(handler(new Request(url, init)))
}

for (const input of [
  { tags: ['a', 'b'] },
  { tags: ['a'] },
  { tags: [] },
  { tags: [''] },
  { paid: true },
  { price: { max: 2 } },
  { price: null },
]) {
  test(`the query ${JSON.stringify(input)} arrives as the client sent it`, async () => {
    const client = itemsClient({ origin: 'http://shop', fetch: await start(), deadlineMs: 60_000 })

    assert.deepEqual(await client.list(input), { kind: 'ok', value: input })
  })
}

test('DELETE reads its query string, and HEAD and OPTIONS are answered', async () => {
  const send = await start()

  const removed = await send('http://shop/items/7?dryRun=yes', { method: 'DELETE' })

  assert.deepEqual(await removed.json(), { id: 7, dryRun: 'yes' })
  assert.equal((await send('http://shop/items', { method: 'HEAD' })).status, 200)
  assert.equal((await send('http://shop/items', { method: 'OPTIONS' })).status, 204)
})

test('the client keeps the path of its origin, sends its token and honors a Retry-After date', async () => {
  const sent: unknown[] = []
  const headers = {
    date: 'Thu, 01 Jan 2015 00:00:00 GMT',
    'retry-after': 'Thu, 01 Jan 2015 01:00:00 GMT',
  }
  const fetch: Fetch = async (url, init) => {
    sent.push([url, new Headers(init?.headers).get('authorization')])
    return Response.json({ effect: 'none' }, { status: 503, headers })
  }

  await itemsClient({
    origin: 'https://shop.example/api/',
    token: () => 't',
    fetch,
    deadlineMs: 60_000,
  }).list({})

  // The server asks for an hour, which is longer than the deadline, so there is no retry.
  assert.deepEqual(sent, [['https://shop.example/api/items', 'Bearer t']])
})
