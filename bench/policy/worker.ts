/**
 * One subject of the policy bench in its process. Argument: its name.
 *
 * The time is that of the processor, not of the wall, so other processes on the machine
 * do not count. The bytes are what the heap grew by while it was too large to be collected.
 */
import { setImmediate as turn } from 'node:timers/promises'
import type { Sample } from '../method/bench.ts'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { peerNamed } from '../method/peer.ts'

type Call = () => Promise<unknown>

const CALLS_PER_TURN = 2_000
const CALLS_FOR_BYTES = 5_000
/** V8 optimizes what was called often, and takes its time to do so. */
const WARM = { calls: 30_000, ms: 300 }

const run = async (): Promise<number> => 1

/** Each loads what it measures and nothing else. */
const own: Readonly<Record<string, () => Promise<Call>>> = {
  'bare await': async () => run,
  'hand-written': async () => (await import('./floor.ts')).fused(run),
  holdfast: async () => (await import('./holdfast.ts')).governed(run, 'a shared timer'),
  'holdfast, whole edge': async () => (await import('./edge.ts')).throughEdge(),
  'holdfast without timers': async () => (await import('./holdfast.ts')).governed(run, 'no timer'),
}

const name = process.argv[2] ?? ''
const call = await (own[name]?.() ?? peerCall(name))

await repeat(WARM.calls)
await time(WARM.ms)

serve({
  time,
  async bytes() {
    await repeat(CALLS_FOR_BYTES)
    globalThis.gc?.()
    const before = process.memoryUsage().heapUsed
    await repeat(CALLS_FOR_BYTES)
    return { bytes: (process.memoryUsage().heapUsed - before) / CALLS_FOR_BYTES }
  },
})

async function time(ms = 0): Promise<Sample> {
  const endMs = performance.now() + ms
  const beforeUs = cpuUs()
  let calls = 0
  do {
    // oxlint-disable-next-line no-await-in-loop -- one after the other is what is measured.
    await repeat(CALLS_PER_TURN)
    calls += CALLS_PER_TURN
    // Timers that were cancelled are only let go of when the loop turns.
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await turn()
  } while (performance.now() < endMs)
  return { ns: ((cpuUs() - beforeUs) * 1_000) / calls }
}

async function repeat(times: number): Promise<void> {
  for (let n = 0; n < times; n += 1) {
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await call()
  }
}

async function peerCall(peer: string): Promise<Call> {
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  const make = (await peerNamed('policy.js', 'candidates', peer)) as (run: Call) => Promise<Call>
  return make(run)
}
