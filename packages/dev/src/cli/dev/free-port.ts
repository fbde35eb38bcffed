/**
 * Finds out whether a port can be listened on, before a child process tries to.
 */
import { createServer } from 'node:net'
import { unopened } from 'holdfast/internal'

/**
 * The port itself, or one that the system chose for 0.
 *
 * @throws HF_PORT_IN_USE (effect none) if somebody listens there; HF_CONFIG_INVALID if nobody can.
 */
export async function freePort(host: string, port: number): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>()
  const probe = createServer()
  probe.once('error', (cause) => reject(unopened(host, port, cause)))
  probe.listen(port, host, () => {
    const address = probe.address()
    probe.close(() =>
      resolve(typeof address === 'object' && address !== null ? address.port : port),
    )
  })
  return promise
}
