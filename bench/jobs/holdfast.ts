/** The `jobs` benchmark in Holdfast. */
import { z } from 'zod'
import { command, contract, job, service, system } from '../../packages/holdfast/src/model/index.ts'
import {
  type Databases,
  ORDERS_TABLE,
  type Pipeline,
  PRODUCERS,
  SHIPMENTS_TABLE,
} from '../events/pipeline.ts'
import { execute } from '../method/postgres.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'

/** Starts a queue. The callback is called when a job's write has committed. */
export type StartQueue = (servers: Databases, onCompleted: () => void) => Promise<Pipeline>

/** DBOS also runs 100 jobs at a time. */
const SLOTS = 100

const Order = z.object({ orderId: z.string() })
const shop = contract('shop', { place: command({ input: Order }) })

const insertBacklog = (count: number, tenants: number): string => `
  insert into hf.job (name, tenant, account, id, status, input, wake_at, retention_ms)
  select 'ship', tenant, tenant, lpad(to_hex(n), 32, '0')::uuid, 'ready', json_build_object('orderId', n::text), clock_timestamp(), 1e9
  from generate_series(1, ${count}) as n, concat(n % nullif(${tenants}, 0)) as tenant`

/** With a backlog, each new job lets the oldest one finish, so that the queue keeps its length. */
export function holdfastQueue(backlog: number, tenants: number): StartQueue {
  return async ({ source }, onJobCompleted) => {
    const waiting: (() => void)[] = []
    let permits = backlog === 0 ? Infinity : 0
    const ship = job(shop, noMigrations, {
      name: 'ship',
      input: Order,
      concurrency: { perInstance: SLOTS },
      async run({ input, complete }) {
        permits -= 1
        if (permits < 0) await new Promise<void>((resolve) => waiting.push(resolve))
        return complete(async ({ tx }) => {
          await tx.query('insert into shipments values ($1)', [input.orderId])
        })
      },
    })
    const shopService = service(shop, noMigrations, {
      jobs: [ship],
      handlers: {
        async place({ tx, jobs, input }) {
          await tx.query("insert into orders values ($1, 'ada', 500)", [input.orderId])
          await jobs.enqueue(ship, input)
        },
      },
    })
    const host = await createServiceStarter({
      system: system('bench', { services: [shopService], clients: [benchClient(shop)] }),
      // DBOS has this many connections for producers and handlers, and more for its queue.
      poolSize: 2 * PRODUCERS,
      onConsumed() {},
      onJobCompleted,
    })(shopService, source, ORDERS_TABLE + SHIPMENTS_TABLE)
    if (backlog > 0)
      for (const script of [insertBacklog(backlog, tenants), 'vacuum analyze hf.job', 'checkpoint'])
        await execute(source, script)
    return {
      async send(orderId) {
        await post(host, '/shop/place', { orderId })
        permits += 1
        waiting.shift()?.()
      },
    }
  }
}
