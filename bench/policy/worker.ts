/** Runs one subject of the `policy` benchmark. Argument: its name. */
import { setImmediate as nextTick } from 'node:timers/promises'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { cpuUs } from '../method/usage.ts'

type Call = () => Promise<unknown>

const CALLS_PER_TICK = 2_000

const call = await loadSubject(process.argv[2] ?? '', async () => 1)

serve({
  async callFor(ms = 0) {
    const endMs = performance.now() + ms
    const beforeUs = cpuUs()
    let calls = 0
    do {
      for (let n = 0; n < CALLS_PER_TICK; n += 1) await call()
      calls += CALLS_PER_TICK
      // Node frees canceled timers only when the event loop runs.
      await nextTick()
    } while (performance.now() < endMs)
    return { cpuNs: ((cpuUs() - beforeUs) * 1_000) / calls }
  },
})

/** Imports only the code under test. */
async function loadSubject(name: string, run: Call): Promise<Call> {
  if (name === 'hand-written') return (await import('./baseline.ts')).withBaselinePolicies(run)
  if (name === 'holdfast') return (await import('./holdfast.ts')).withPolicies(run)
  if (name === 'holdfast, whole edge') return (await import('./edge.ts')).edgeClient()
  const wrap = await loadPeer<(run: Call) => Promise<Call>>('policy.js', 'wrappers', name)
  return wrap(run)
}
