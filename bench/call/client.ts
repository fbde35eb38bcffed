/**
 * The client process of the `call` and `growth` benchmarks. Arguments: the subject's name, the server's port,
 * and the folder of the certificates if the subject uses mutual TLS, or the collector if it uses telemetry.
 *
 * The load is a closed loop: each caller sends its next request when the previous one completes.
 */
import { setImmediate as nextTick } from 'node:timers/promises'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { quantile } from '../method/statistics.ts'
import { cpuUs, memoryUsage } from '../method/usage.ts'
import { request } from './request.ts'
import { nextTransfer } from './transfer-workload.ts'

type Call = () => Promise<unknown>

const [, , name = '', port = '', certs] = process.argv
const call = await createCall()

// A subject that returns the wrong response must not be measured.
const response = JSON.stringify(await call())
if (!response.includes(name.endsWith('transfer') ? '"balance":' : '"n":43')) {
  throw new Error(`Unexpected response from ${name}: ${response.slice(0, 200)}`)
}

serve({
  callFor(callers = 1, ms = 0) {
    const endMs = performance.now() + ms
    return runCallers(callers, () => performance.now() >= endMs)
  },
  callTimes: (callers = 1, calls = 0) => runCallers(callers, (started) => started >= calls),
  memory: async () => memoryUsage(),
})

async function runCallers(callers: number, isDone: (started: number) => boolean): Promise<Sample> {
  const latenciesUs: number[] = []
  let started = 0
  let failed = 0
  const beforeUs = cpuUs()
  const startMs = performance.now()
  const runCaller = async (): Promise<number> => {
    do {
      started += 1
      const sentMs = performance.now()
      try {
        await call()
        latenciesUs.push((performance.now() - sentMs) * 1_000)
      } catch {
        failed += 1
        // A call can be rejected without any I/O. Yield, so that this loop does not block the event loop.
        await nextTick()
      }
    } while (!isDone(started))
    return (latenciesUs.length * 1_000) / (performance.now() - startMs)
  }
  const rates = await Promise.all(Array.from({ length: callers }, runCaller))
  return {
    cpuUs: cpuUs() - beforeUs,
    succeeded: latenciesUs.length,
    failed,
    // Nagle's algorithm delays the last calls of some peers by 40 ms. That tail would distort a short sample.
    rate: Math.max(...rates),
    p99Us: quantile(latenciesUs, 0.99),
  }
}

/** Imports only the code under test. */
async function createCall(): Promise<Call> {
  if (name === 'holdfast') return (await import('./echo.ts')).echoClient(port, 'http')
  if (name === 'holdfast, mutual TLS')
    return (await import('./echo.ts')).echoClient(port, 'http', certs)
  if (name === 'holdfast, telemetry')
    return (await import('./observed-echo.ts')).observedClient(port, certs ?? '')
  if (name === 'holdfast, mux') return (await import('./echo.ts')).echoClient(port, 'mux')
  if (name === 'holdfast, transfer') return (await import('./transfer.ts')).transferClient(port)
  type Factory = (port: number, input: unknown, certs?: string) => Promise<Call>
  const create = await loadPeer<Factory>('call.js', 'clients', name)
  return create(Number(port), name.endsWith('transfer') ? nextTransfer : request, certs)
}
