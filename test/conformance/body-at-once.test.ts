/**
 * Goal: a small body costs no wait, no promise and no listener. Method: a handler that looks at what it is given.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { HOST } from '../support/raw-socket.ts'
import { muxRequest } from '../support/session-pair.ts'

const http = httpNetwork()
after(() => http.close())

for (const transport of ['http', 'mux'] as const) {
  test(`${transport}: a small body is there when its handler begins`, async () => {
    const given: unknown[] = []
    const place = await http.listen({ host: HOST, port: 0 }, async ({ readBody }) => {
      const body = readBody(1_000)
      given.push(body)
      return { status: 200, headers: {}, body: await body }
    })

    for (const text of ['{"n":1}', '{"n":2}']) {
      // oxlint-disable-next-line no-await-in-loop -- the second goes over the same connection.
      const { body } = await http.send(
        place.origin,
        muxRequest({ transport, body: Buffer.from(text) }),
      )
      assert.equal(Buffer.from(body).toString(), text)
    }

    await place.close()
    assert.ok(given.every((body) => body instanceof Uint8Array))
  })
}
