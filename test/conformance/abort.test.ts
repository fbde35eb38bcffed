/**
 * Goal: a network needs no signal to hear that a request is given up. Method: requests whose signal is a
 * trap, and who bring an abort of their own, as those of an edge do.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { OutgoingRequest, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { HOST } from '../support/raw-socket.ts'
import { muxRequest } from '../support/session-pair.ts'

const http = httpNetwork()
after(() => http.close())

const answered: WireResponse = { status: 200, headers: {}, body: new Uint8Array() }

for (const transport of ['http', 'mux'] as const) {
  test(`${transport}: who brings an abort of its own is not asked for a signal, and is heard`, async () => {
    const away = new AbortController()
    const silent = Promise.withResolvers<WireResponse>()
    const place = await http.listen({ host: HOST, port: 0 }, async ({ path }) => {
      if (path === '/quick') return answered
      away.abort(new Error('enough'))
      return silent.promise
    })
    const asking = (path: string): OutgoingRequest => ({
      ...muxRequest({ transport, path, abort: away.signal }),
      get signal() {
        return assert.fail('no signal is needed')
      },
    })

    const { status } = await http.send(place.origin, asking('/quick'))
    const slow = http.send(place.origin, asking('/slow'))

    assert.equal(status, 200)
    await assert.rejects(slow, (error) => isHoldfastError(error, 'HF_CONNECTION_LOST'))
    const late = http.send(place.origin, asking('/quick'))
    await assert.rejects(late, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
    silent.resolve(answered)
    await place.close()
  })
}
