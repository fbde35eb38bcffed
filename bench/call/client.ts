/**
 * The client process of the `call` and `growth` benchmarks. Arguments: the subject's name, the server's port,
 * and the folder of the certificates if the subject uses mutual TLS, or the collector if it uses telemetry.
 */
import { runCallers } from '../method/callers.ts'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { request } from './request.ts'

type Call = () => Promise<unknown>

const [, , name = '', port = '', certs] = process.argv
const call = await createCall()

// A subject that returns the wrong response must not be measured.
const response = JSON.stringify(await call())
if (!response.includes('"n":43')) {
  throw new Error(`Unexpected response from ${name}: ${response.slice(0, 200)}`)
}

serve({
  callFor(callers = 1, ms = 0) {
    const endMs = performance.now() + ms
    return runCallers(call, callers, () => performance.now() >= endMs)
  },
  callTimes: (callers = 1, calls = 0) => runCallers(call, callers, (started) => started >= calls),
})

/** Imports only the code under test. */
async function createCall(): Promise<Call> {
  if (name === 'holdfast') return (await import('./echo.ts')).echoClient(port)
  if (name === 'holdfast, mutual TLS') return (await import('./echo.ts')).echoClient(port, certs)
  if (name === 'holdfast, telemetry')
    return (await import('./observed-echo.ts')).observedClient(port, certs ?? '')
  type Factory = (port: number, input: unknown, certs?: string) => Promise<Call>
  const create = await loadPeer<Factory>('call.js', 'clients', name)
  return create(Number(port), request, certs)
}
