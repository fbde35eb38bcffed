/** Runs the service of `shards` and its callers. Arguments: the kind of idempotency key, and the URL of each database. */
import { randomInt, randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { system } from '../../src/services/model/system.ts'
import { serve } from '../method/child.ts'
import { benchClient, post } from '../method/services.ts'
import { quantile } from '../method/statistics.ts'
import { cpuUs } from '../method/usage.ts'
import { carts, MOVED_CUSTOMER, shardedService, TABLES, unshardedService } from './service.ts'

const CALLERS = 16
const CUSTOMERS = 10_000

const [, , keys, first = '', second] = process.argv
const KEY_HEADERS = keys === 'generated' ? { 'holdfast-key-generated': 'true' } : {}
const service = second === undefined ? unshardedService : shardedService
const connections = connectPostgres({ url: first, poolSize: CALLERS })
const host = assembleHost({
  service,
  system: system('bench', { services: [service], clients: [benchClient(carts)] }),
  world: nodeWorld(httpNetwork()),
  connections,
  ...(second === undefined
    ? {}
    : {
        shards: new Map([
          ['a', connections],
          ['b', connectPostgres({ url: second, poolSize: CALLERS })],
        ]),
      }),
  migrations: [{ number: 1, name: 'tables', sql: TABLES }],
  resolve: () => '',
  onTelemetry: (event) => {
    if (event.type === 'error') console.error(event)
  },
})
await host.start()

let stopLoad: (() => Promise<Record<string, number>>) | undefined

serve({
  async callFor(ms = 0) {
    const stop = startLoad()
    await sleep(ms)
    return stop()
  },
  async start() {
    stopLoad = startLoad()
    return {}
  },
  stop: async () => (await stopLoad?.()) ?? {},
})

/** One caller keeps writing to the bucket that moves. Its longest call is the pause that a user sees. */
function startLoad(): () => Promise<Record<string, number>> {
  const [beforeUs, startMs] = [cpuUs(), performance.now()]
  const latenciesMs: number[] = []
  const stop = new AbortController()
  let stallMs = 0
  const callers = Array.from({ length: CALLERS }, async (_, caller) => {
    while (!stop.signal.aborted) {
      const customer = caller === 0 ? MOVED_CUSTOMER : `customer-${randomInt(CUSTOMERS)}`
      const sentMs = performance.now()
      const id = randomUUID()
      await post(host, '/carts/add', { customer, id }, { ...KEY_HEADERS, 'idempotency-key': id })
      const latencyMs = performance.now() - sentMs
      latenciesMs.push(latencyMs)
      if (caller === 0) stallMs = Math.max(stallMs, latencyMs)
    }
  })
  return async () => {
    stop.abort()
    await Promise.all(callers)
    const count = latenciesMs.length
    const rate = count / ((performance.now() - startMs) / 1_000)
    return { rate, count, cpuUs: cpuUs() - beforeUs, p50Ms: quantile(latenciesMs, 0.5), stallMs }
  }
}
