/**
 * Checks that a port is available before a child process tries to listen on it.
 */
import { createServer } from 'node:net'
import { toListenError } from 'holdfast/internal'

/**
 * Returns `port` if it is available, or a port chosen by the operating system if `port` is 0.
 *
 * @throws HF_PORT_IN_USE (effect none) if the port is taken, or HF_CONFIG_INVALID if the address
 *   cannot be bound.
 */
export async function findFreePort(host: string, port: number): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>()
  const probe = createServer()
  probe.once('error', (cause) => reject(toListenError(host, port, cause)))
  probe.listen(port, host, () => {
    const address = probe.address()
    probe.close(() =>
      resolve(typeof address === 'object' && address !== null ? address.port : port),
    )
  })
  return promise
}
