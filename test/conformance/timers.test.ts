/**
 * Tests that real timers do not time out a response that arrived in time. The test writes a
 * response to a local socket and then blocks the event loop until after the deadline.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { createNodeTimerWheel, nodeClock } from '../../src/core/base/world/node.ts'

test('a response that arrives while the event loop is blocked is handled before the deadline timer', async () => {
  const callee = createServer().listen(0, '127.0.0.1')
  await once(callee, 'listening')
  // A server that listens on a TCP port always has an `AddressInfo`.
  const caller = connect((callee.address() as AddressInfo).port, '127.0.0.1')
  const [[serverSocket]] = await Promise.all([once(callee, 'connection'), once(caller, 'connect')])
  const order: string[] = []
  caller.once('data', () => order.push('response'))

  await new Promise<void>((resolve) => {
    setImmediate(() => {
      createNodeTimerWheel().after(5, () => {
        order.push('deadline')
        resolve()
      })
      serverSocket.write('x')
      const untilMs = nodeClock.monotonicMs() + 20
      while (nodeClock.monotonicMs() < untilMs);
    })
  })
  caller.destroy()
  callee.close()

  assert.deepEqual(order, ['response', 'deadline'])
})
