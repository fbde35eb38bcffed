/** The `jobs` benchmark in Holdfast. */
import { z } from 'zod'
import { command, contract } from '../../src/calls/model/contract.ts'
import { job } from '../../src/core/model/jobs/job.ts'
import { service } from '../../src/services/model/service.ts'
import { system } from '../../src/services/model/system.ts'
import {
  type Databases,
  ORDERS_TABLE,
  type Pipeline,
  PRODUCERS,
  SHIPMENTS_TABLE,
} from '../events/pipeline.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'

/** Starts a queue. The callback is called when a job's write has committed. */
export type StartQueue = (servers: Databases, onCompleted: () => void) => Promise<Pipeline>

/** DBOS also runs 100 jobs at a time. */
const SLOTS = 100

const Order = z.object({ orderId: z.string() })
const shop = contract('shop', { place: command({ input: Order }) })

/** The subject `holdfast`. */
export const holdfastQueue: StartQueue = async ({ source }, onJobCompleted) => {
  const ship = job(shop, noMigrations, {
    name: 'ship',
    input: Order,
    concurrency: { perInstance: SLOTS },
    async run({ input, complete }) {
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
  return { send: (orderId) => post(host, '/shop/place', { orderId }) }
}
