/**
 * Tests that the network can abort a request without reading its `signal`. Like the requests that
 * an edge sends, these requests supply their own `abort`. Reading `signal` fails the test.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { OutgoingRequest, WireResponse } from '../../src/core/base/world/network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { HOST } from '../support/raw-socket.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'

const http = httpNetwork()
after(() => http.close())

const okResponse: WireResponse = { status: 200, headers: {}, body: new Uint8Array() }

test('a request with its own abort is canceled without reading its signal', async () => {
  const controller = new AbortController()
  const pendingResponse = Promise.withResolvers<WireResponse>()
  const listener = await http.listen({ host: HOST, port: 0 }, async ({ path }) => {
    if (path === '/quick') return okResponse
    controller.abort(new Error('enough'))
    return pendingResponse.promise
  })
  const buildRequest = (path: string): OutgoingRequest => ({
    ...outgoingRequest({ path, abort: controller.signal }),
    get signal() {
      return assert.fail('the signal must not be read')
    },
  })

  const { status } = await http.send(listener.origin, buildRequest('/quick'))
  const slow = http.send(listener.origin, buildRequest('/slow'))

  assert.equal(status, 200)
  await assert.rejects(slow, (error) => isHoldfastError(error, 'HF_CONNECTION_LOST'))
  const late = http.send(listener.origin, buildRequest('/quick'))
  await assert.rejects(late, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  pendingResponse.resolve(okResponse)
  await listener.close()
})
