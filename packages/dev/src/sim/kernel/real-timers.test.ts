import assert from 'node:assert/strict'
import { nextTick } from 'node:process'
import { test } from 'node:test'
import { flushMicrotasks, yieldToEventLoop } from './real-timers.ts'

/** This exceeds the size of one batch of immediates. */
const ITERATIONS = 200

for (const [name, flush] of Object.entries({
  turn: flushMicrotasks,
  wholeTurn: yieldToEventLoop,
})) {
  test(`one call to ${name} completes all work that needs no I/O`, async () => {
    for (let iteration = 0; iteration < ITERATIONS; iteration += 1) {
      const done: string[] = []
      void chainTicks(100).then(() => done.push('promises and ticks'))
      void new Response('{"a":1}').json().then(() => done.push('body'))
      void readAll(ReadableStream.from(['a', 'b', 'c'])).then(() => done.push('stream'))

      await flush()

      assert.deepEqual(
        done.toSorted(),
        ['body', 'promises and ticks', 'stream'],
        `iteration ${iteration}`,
      )
    }
  })
}

test('concurrent calls to flushMicrotasks resolve in call order', async () => {
  const order: string[] = []
  const first = flushMicrotasks().then(() => order.push('first'))
  const second = flushMicrotasks().then(() => order.push('second'))
  nextTick(() => order.push('tick'))

  await Promise.all([first, second])

  assert.deepEqual(order, ['tick', 'first', 'second'])
})

async function chainTicks(depth: number): Promise<void> {
  if (depth === 0) return
  await new Promise<void>((resolve) => (depth % 2 === 0 ? nextTick(resolve) : resolve()))
  await chainTicks(depth - 1)
}

async function readAll(stream: ReadableStream<string>): Promise<string> {
  let text = ''
  for await (const part of stream) text += part
  return text
}
