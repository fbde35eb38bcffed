/** The generated client of streamed routes. `test/chaos/live-browser.test.ts` runs it in a browser. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { withModules } from '../../support/generated-modules.ts'
import { gallery } from './gallery.ts'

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
