/** Tests how a request of `node:http` hands its body to a handler. */
import assert from 'node:assert/strict'
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { NodeRequest } from '../../src/core/http/node/mount.ts'

test('a body that has arrived in several chunks before it is read is returned whole', async () => {
  const message = new IncomingMessage(new Socket())
  for (const chunk of ['12', '34', '56', null]) message.push(chunk)
  message.complete = true

  const body = await new NodeRequest(message, new ServerResponse(message)).readBody(9)

  assert.equal(Buffer.from(body).toString(), '123456')
})
