import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { test } from 'node:test'
import tls from 'node:tls'
import { smallWorld } from '../../../../../../test/support/small-world.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { registerProtocol } from './protocols.ts'

/** Serves every connection by returning its bytes in uppercase. */
function serveEcho(incarnation: Incarnation, log: string[]): void {
  registerProtocol(incarnation, (connection) => {
    log.push(`open ${connection.host}:${connection.port} ${connection.isSecure}`)
    return {
      onData: (bytes) => connection.write(Buffer.from(bytes.toString().toUpperCase())),
      onClose: () => log.push('peer closed'),
    }
  })
}

test('socket-bytes-arrive-in-order: every way to connect reaches the registered protocol', async () => {
  const log: string[] = []
  await smallWorld({
    a: async (incarnation) => {
      serveEcho(incarnation, log)
      for (const open of [
        () => net.connect(1, 'One'),
        () => new net.Socket().connect({ port: 2 }),
        () => tls.connect({ host: 'three', port: 3 }),
        () => tls.connect({ socket: net.connect('/run/four') }),
      ]) {
        const socket = open().end('x')
        socket.on('data', (bytes) => log.push(String(bytes)))
        await once(socket, 'close')
      }
    },
  }).run(10)

  const opened = ['one:1 false', 'localhost:2 false', 'three:3 true', '/run/four:0 false']
  assert.deepEqual(
    log,
    opened.flatMap((each) => [`open ${each}`, 'peer closed', 'X']),
  )
})

test('an idle timeout runs in simulated time and restarts with each write', async () => {
  const firedMs: number[] = []
  await smallWorld({
    a: (incarnation) => {
      serveEcho(incarnation, [])
      const startMs = Date.now()
      const socket = net.connect({ port: 1, timeout: 60_000 })
      socket.on('timeout', () => firedMs.push(Date.now() - startMs))
      setTimeout(() => socket.write('x'), 1_000)
    },
  }).run(200_000)

  assert.deepEqual(firedMs, [61_000])
})

test("crashed-socket-emits-nothing: a crash closes the simulator's end and runs none of the program's listeners", async () => {
  const log: string[] = []
  const world = smallWorld({
    a: (incarnation) => {
      serveEcho(incarnation, log)
      const socket = net.connect(1).on('close', () => log.push('socket closed'))
      socket.write('x')
    },
  })

  await world.run(10)
  world.processes.get('a')?.crash('test')
  await world.run(10)

  assert.deepEqual(log, ['open localhost:1 false', 'peer closed'])
})
