/**
 * Kills a server with `kill -9` while 64 calls are in flight.
 *
 * Each call must fail immediately with the correct effect: `unknown` for calls that were in flight,
 * and `none` for later calls.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { on, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'
import { listActiveResources, assertNoLeaksSince } from './leak-detector.ts'

const PROGRAM = fileURLToPath(new URL('./pending-server-process.ts', import.meta.url))
/** One for each connection that the client may open to an origin. */
const CALLS = 64

test('killing a server fails in-flight calls with an unknown effect, and later calls are not sent', async () => {
  const baseline = listActiveResources()
  const network = httpNetwork()
  const callee = fork(PROGRAM, { execArgv: [...NODE_FLAGS] })
  try {
    const [{ origin }] = await once(callee, 'message')
    const send = (path: string) => network.send(String(origin), outgoingRequest({ path }))
    assert.equal((await send('/quick')).status, 200)
    const waiting = Promise.allSettled(Array.from({ length: CALLS }, () => send('/slow')))
    let startedCount = 0
    for await (const [message] of on(callee, 'message')) {
      if (message.started === '/slow') startedCount += 1
      if (startedCount === CALLS) break
    }

    callee.kill('SIGKILL')

    for (const each of await waiting) {
      assert.ok(each.status === 'rejected' && isHoldfastError(each.reason, 'HF_CONNECTION_LOST'))
      assert.equal(each.reason.effect, 'unknown')
    }
    await assert.rejects(send('/quick'), (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  } finally {
    callee.kill('SIGKILL')
    await network.close()
    await assertNoLeaksSince(baseline)
  }
})
