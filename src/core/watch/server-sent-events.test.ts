/**
 * The wire format of a watch.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toServerSentEvents } from './server-sent-events.ts'
import { HoldfastError } from '../base/errors/error.ts'

async function* generate<Event>(...events: readonly (Event | Promise<never>)[]) {
  for (const event of events) yield await event
}

async function* failAfter(count: number, error: Error) {
  for (let n = 0; n < count; n += 1) yield { type: 'progress', position: '0' }
  throw error
}

test('each event has its type as the name, and its position as the ID', async () => {
  const response = await toServerSentEvents(
    generate(
      { type: 'output', position: '1', value: 'a\n\nb' },
      { type: 'end', position: 'end', value: 2n },
    ),
  )
  assert.equal(response.headers.get('content-type'), 'text/event-stream')
  assert.equal(
    (await response.text()).replace(/^retry: \d+\n/, ''),
    'event: output\nid: 1\ndata: {"value":"a\\n\\nb"}\n\nevent: end\nid: end\ndata: {"value":"2"}\n\n',
  )
})

test('the browser receives only the part of a result that the route chooses', async () => {
  const end = { type: 'end', position: 'end', result: { url: '/a.pdf', cost: 5 } }

  const byDefault = await toServerSentEvents(generate(end))
  const chosen = await toServerSentEvents(generate(end), { result: ({ url }) => url })

  assert.match(await byDefault.text(), /^data: {}$/m)
  assert.match(await chosen.text(), /^data: {"result":"\/a.pdf"}$/m)
})

test('a watch without events stops the browser from reconnecting', async () => {
  assert.equal((await toServerSentEvents(generate<never>())).status, 204)
})

test('an event is followed by one padding, and an idle stream has a heartbeat', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const events = generate({ type: 'progress', position: '0' }, new Promise<never>(() => {}))
  const reader = (await toServerSentEvents(events)).body?.getReader() ?? assert.fail()
  await reader.read()
  const readAfter = async (delayMs: number): Promise<string> => {
    await new Promise(setImmediate)
    t.mock.timers.tick(delayMs)
    return Buffer.from((await reader.read()).value).toString()
  }
  assert.match(await readAfter(1_000), /^: {4096}\n\n$/)
  assert.equal(await readAfter(15_000), ':\n\n')
})

test('a shutdown or an outage ends the response, so that the browser reconnects', async () => {
  for (const count of [0, 1]) {
    const draining = new HoldfastError('HF_DRAINING', { detail: 'the client has been closed' })
    const response = await toServerSentEvents(failAfter(count, draining))
    assert.deepEqual([response.status, (await response.text()).slice(0, 7)], [200, 'retry: '])
    const failing = toServerSentEvents(failAfter(count, new Error('A bug.')))
    await assert.rejects(async () => (await failing).text(), /A bug/)
  }
})
