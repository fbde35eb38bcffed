/** How a transfer interacts with the timeout and the buffers of its socket. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { nodeListener } from 'holdfast/services'
import { portOf } from '../../../examples/mount/application.ts'

async function start(handle: Parameters<typeof nodeListener>[0]) {
  const server = createServer(nodeListener(handle))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = request({ port: portOf(server), host: '127.0.0.1', method: 'POST', agent: false })
  const received = once(server, 'request').then(([incoming]): IncomingMessage => incoming)
  return { client, received, [Symbol.dispose]: () => server.close().closeAllConnections() }
}

for (const kind of ['upload', 'download']) {
  test(`the socket's timeout does not cut a silent ${kind}`, async () => {
    const chunks = [Buffer.from('late')]
    const timeOut = async (): Promise<unknown> => (await rig.received).socket.emit('timeout')
    const stream = { read: () => timeOut().then(() => chunks.pop()), cancel() {}, onCut: undefined }
    using rig = await start(async (incoming) => {
      if (kind === 'download') return { status: 200, headers: {}, body: Buffer.alloc(0), stream }
      await text(incoming.streamBody?.() ?? assert.fail())
      await timeOut()
      return { status: 200, headers: {}, body: Buffer.from('late') }
    })
    const [response] = await once(rig.client.end('bytes'), 'response')
    assert.equal(await text(response), 'late')
  })
}

test('the rest of a rejected upload is discarded, so that its client can finish sending', async () => {
  using rig = await start(async (incoming) => {
    await incoming.streamBody?.()[Symbol.asyncIterator]().next()
    return { status: 403, headers: {}, body: Buffer.from('no') }
  })
  rig.client.write('start')
  await once(rig.client, 'response')
  assert.equal((await rig.received).readableFlowing, true)
})
