/** Runs one subject of the load-and-append comparison. Arguments: the subject and the database's URL. */
import { randomUUID } from 'node:crypto'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { cpuUs } from '../method/usage.ts'
import { CONCURRENCY, type StartStore, STREAM_LENGTH } from './store.ts'

const [, , name = '', databaseUrl = ''] = process.argv

// In development, each deferred statement captures a stack.
process.env['NODE_ENV'] = 'production'

const start =
  name === 'holdfast'
    ? (await import('./holdfast.ts')).startHoldfast
    : await loadPeer<StartStore>('streams.js', 'stores', name)
const deposit = await start({ databaseUrl, poolSize: CONCURRENCY })

const clients = Array.from({ length: CONCURRENCY }, () => ({ account: randomUUID(), cents: 0 }))

serve({ burst: (ms = 0) => burst(ms) })

/** Makes deposits for `ms`, and checks that each one has loaded all earlier ones. */
async function burst(ms: number): Promise<Record<string, number>> {
  const [beforeUs, startMs] = [cpuUs(), performance.now()]
  let count = 0
  const runInTurn = async (client: (typeof clients)[number]): Promise<void> => {
    do {
      const cents = await deposit(client.account)
      if (cents !== client.cents) throw new Error(`Loaded ${cents} cents, not ${client.cents}.`)
      count += 1
      client.cents += 1
      if (client.cents === STREAM_LENGTH) Object.assign(client, { account: randomUUID(), cents: 0 })
    } while (performance.now() < startMs + ms)
  }
  await Promise.all(clients.map(runInTurn))
  return { count, seconds: (performance.now() - startMs) / 1_000, cpuUs: cpuUs() - beforeUs }
}
