/**
 * Goal: the timers of the real world are fair to who answers in time. Method: a socket of this process,
 * to which an answer is written just before the process computes until after the deadline.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { nodeClock, createNodeTimerWheel } from '../../packages/holdfast/src/world/index.ts'

test('an answer that arrived while the process computed is heard before its deadline', async () => {
  const callee = createServer().listen(0, '127.0.0.1')
  await once(callee, 'listening')
  // A server that listens on a port has an address of this kind.
  const caller = connect((callee.address() as AddressInfo).port, '127.0.0.1')
  const [[answering]] = await Promise.all([once(callee, 'connection'), once(caller, 'connect')])
  const heard: string[] = []
  caller.once('data', () => heard.push('answer'))

  await new Promise<void>((resolve) => {
    setImmediate(() => {
      createNodeTimerWheel().after(5, () => {
        heard.push('deadline')
        resolve()
      })
      answering.write('x')
      const untilMs = nodeClock.monotonicMs() + 20
      while (nodeClock.monotonicMs() < untilMs);
    })
  })
  caller.destroy()
  callee.close()

  assert.deepEqual(heard, ['answer', 'deadline'])
})
