/**
 * A raw TCP server and client, for tests that send bytes that an HTTP library would not.
 */
import { connect, createServer, type Socket } from 'node:net'

/** The loopback address. */
export const HOST = '127.0.0.1'

/**
 * Starts a TCP server that passes each socket to `serve`, which can end the connection in any way.
 */
export async function startRawServer(
  serve: (socket: Socket) => void,
): Promise<AsyncDisposable & { readonly origin: string }> {
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket.on('error', () => {}))
    serve(socket)
  })
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : undefined
  return {
    origin: `http://${HOST}:${port}`,
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy()
      await new Promise((resolve) => server.close(resolve))
    },
  }
}

/**
 * Sends the bytes unchanged and returns everything that is received until the connection closes.
 */
export async function sendRaw(
  origin: string,
  ...parts: readonly (string | Uint8Array)[]
): Promise<string> {
  const { hostname, port } = new URL(origin)
  return new Promise((resolve) => {
    let received = ''
    const socket = connect(Number(port), hostname, () => {
      for (const part of parts) socket.write(part)
    })
    socket.setEncoding('utf8').on('data', (chunk: string) => (received += chunk))
    socket.on('error', () => {}).on('close', () => resolve(received))
  })
}
