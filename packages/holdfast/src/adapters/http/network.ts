/**
 * The network of the real world: HTTP/1.1, in and out, and sessions on the same ports.
 *
 * A listener takes both. What goes out goes over a session where the caller wants one and the callee
 * agrees (`adapters/mux/channel.ts`), and over HTTP otherwise.
 */
import type { Network, Transport } from '../../world/index.ts'
import { HttpClient, httpNumbers } from './client.ts'
import { listen, socketNumbers } from './server.ts'
import { sessionNumbers } from '../mux/channel.ts'
import { SessionClient } from '../mux/client.ts'

/** The numbers of connections, for whoever explains a call: of those that go out, and of those that come in. */
export const networkNumbers: Readonly<
  Record<Transport | 'sockets', Readonly<Record<string, number>>>
> = { http: httpNumbers, mux: sessionNumbers, sockets: socketNumbers }

/** Node's network. `close` ends the outgoing connections; listeners are closed by whoever opened them. */
export function httpNetwork(): Network & { close(): Promise<void> } {
  const http = new HttpClient()
  const sessions = new SessionClient((origin, request) => http.send(origin, request))
  return {
    send: (origin, request) => {
      const client = request.transport === 'mux' ? sessions : http
      return client.send(origin, request)
    },
    listen,
    prepare: async () => http.prepare(),
    async close() {
      sessions.close()
      await http.close()
    },
  }
}
