import assert from 'node:assert/strict'
import { nextTick } from 'node:process'
import { test } from 'node:test'
import { turn, wholeTurn } from './real-timers.ts'

/** More than are ordered at once. */
const TURNS = 200

for (const [name, rest] of Object.entries({ turn, wholeTurn })) {
  test(`after one ${name} everything has run that needs nothing from outside`, async () => {
    for (let nth = 0; nth < TURNS; nth += 1) {
      const done: string[] = []
      void descended(100).then(() => done.push('promises and ticks'))
      void new Response('{"a":1}').json().then(() => done.push('body'))
      void collected(ReadableStream.from(['a', 'b', 'c'])).then(() => done.push('stream'))

      // oxlint-disable-next-line no-await-in-loop -- one turn after another is the point.
      await rest()

      assert.deepEqual(done.toSorted(), ['body', 'promises and ticks', 'stream'], `turn ${nth}`)
    }
  })
}

test('two who wait for a turn get one each, in the order of asking', async () => {
  const order: string[] = []
  const first = turn().then(() => order.push('first'))
  const second = turn().then(() => order.push('second'))
  nextTick(() => order.push('tick'))

  await Promise.all([first, second])

  assert.deepEqual(order, ['tick', 'first', 'second'])
})

async function descended(depth: number): Promise<void> {
  if (depth === 0) return
  await new Promise<void>((resolve) => (depth % 2 === 0 ? nextTick(resolve) : resolve()))
  await descended(depth - 1)
}

async function collected(stream: ReadableStream<string>): Promise<string> {
  let text = ''
  for await (const part of stream) text += part
  return text
}
