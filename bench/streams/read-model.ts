/** `read-model`: the latency of a read-your-writes query and an eventual one, on a caught-up read model. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Freshness } from 'holdfast'
import { startBlog } from '../../test/support/read-model/running.ts'
import type { Benchmark, Subject } from '../method/benchmark.ts'
import { startPostgres } from '../method/postgres.ts'

const WARM_UP_READS = 2_000
const SAMPLE_READS = 300

/** The benchmark of the receipts' cost. Only the first query after a write has a receipt to check. */
export const readModel: Benchmark = {
  description: 'one query at a time on a read model that has caught up',
  metrics: [{ name: 'latencyUs', unit: 'µs per query', better: 'lower' }],
  samplesPerRound: 3,
  usesPeers: false,
  subjects: [
    subject('eventual', 'eventual', { sendsReceipt: false }),
    subject('first-read', 'read-your-writes', { sendsReceipt: true }),
    subject('later-read', 'read-your-writes', { sendsReceipt: false }),
  ],
}

function subject(
  name: string,
  freshness: Freshness,
  { sendsReceipt }: { readonly sendsReceipt: boolean },
): Subject {
  return {
    name,
    role: freshness === 'eventual' ? 'baseline' : 'other',
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const { origin } = resources.use(
        await startBlog((service) => postgres.fresh(service), freshness),
      )
      const posted = await fetch(`${origin}/articles`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ names: ['first'] }),
      })
      const receipts = posted.headers.get('holdfast-receipts') ?? 'missing'
      const headers = { 'holdfast-receipts': sendsReceipt ? receipts : 'none' }
      const measure = async (count: number): Promise<number> => {
        const startedMs = performance.now()
        for (let done = 0; done < count; done += 1) {
          const text = await (await fetch(`${origin}/feed`, { headers })).text()
          if (text !== '["first"]') throw new Error(`The feed responded with ${text}.`)
        }
        return (1_000 * (performance.now() - startedMs)) / count
      }
      // The event must have arrived before the eventual query runs.
      await sleep(2_000)
      await measure(WARM_UP_READS)
      return async () => ({ latencyUs: await measure(SAMPLE_READS) })
    },
  }
}
