/** The generated client of streamed routes. `test/chaos/live-browser.full.test.ts` runs it in a browser. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateClient, generateOpenApi } from '../../../packages/dev/src/codegen/index.ts'
import { withModules } from '../../support/generated-modules.ts'
import { gallery } from './gallery.ts'
import { createWriter, writer } from './writer.ts'

const PROGRAM = String.raw`
import { galleryClient } from './client.ts'
export const log: string[] = []
const responses = [
  new Response('id: 1\ndata: "a"\n\nid: 2\ndata: "cut'),
  new Response('', { status: 502 }),
  new Response(':\n\nevent: reload\nid: 7\ndata: {}\n\n'),
]
const client = galleryClient({
  origin: '',
  maxAttempts: 1,
  async fetch(_, { headers }) {
    log.push('after ' + new Headers(headers).get('last-event-id'))
    return responses.shift() ?? new Response('', { status: 401 })
  },
})
for await (const each of client.comments({ album: 'a' })) log.push(each.kind === 'event' ? each.value : each.kind)
`

const COMMAND_PROGRAM = String.raw`
import { writerClient } from './client.ts'
export const log: string[] = []
export const keys = new Set<string | null>()
const bodies = ['id: 1\ndata: "a"\n\n', 'event: end\nid: end\ndata: {"status":"compensated"}\n\n']
const client = writerClient({
  origin: '',
  async fetch(_, { method, headers }) {
    keys.add(new Headers(headers).get('idempotency-key'))
    log.push(method + ' after ' + new Headers(headers).get('last-event-id'))
    return new Response(bodies.shift())
  },
})
for await (const each of client.write({ id: 'a' })) log.push(each.kind === 'end' ? each.status : each.kind)
`

test('the client repeats a command with the same key, and reports how its run has ended', async () => {
  await withModules(
    { 'client.ts': generateClient(writer), 'main.ts': COMMAND_PROGRAM },
    async ({ typeCheck, load }) => {
      assert.deepEqual(typeCheck(), [])
      const { log, keys } = await load('main.ts')
      assert.deepEqual(log, ['POST after null', 'event', 'POST after 1', 'compensated'])
      assert.match([...Object(keys)].join(), /^[\da-f-]{36}$/)
    },
  )
})

test('OpenAPI describes the stream of a command, and the headers that continue it', () => {
  const { paths } = Object(generateOpenApi(createWriter(async () => {})))
  const { parameters, responses } = paths['/drafts/{id}'].post
  assert.deepEqual(responses[200].content, {
    'text/event-stream': { 'x-holdfast-event': { type: 'string' } },
  })
  for (const header of [/parameters\/key/, /last-event-id/])
    assert.match(JSON.stringify(parameters), header)
})

test('the client compiles, and resumes after the last whole event until it is denied', async () => {
  await withModules(
    { 'client.ts': generateClient(gallery), 'main.ts': PROGRAM },
    async ({ typeCheck, load }) => {
      assert.deepEqual(typeCheck(), [])
      assert.deepEqual((await load('main.ts'))['log'], [
        'after null',
        'a',
        'after 1',
        'reconnecting',
        'after 1',
        'reload',
        'after 7',
        'failed',
      ])
    },
  )
})
