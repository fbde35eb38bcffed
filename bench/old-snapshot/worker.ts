/** Runs the service of `old-snapshot`. Its handlers do nothing, so only Holdfast's tables grow. Argument: the database's URL. */
import { randomUUID } from 'node:crypto'
import { z } from 'zod'
import {
  command,
  contract,
  event,
  workflow,
  service,
  subscribe,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { EventCounter } from '../events/counter.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'
import { cpuUs } from '../method/usage.ts'

const CALLERS = 16
/** The callers wait after this many operations, so that no backlog builds up. */
const BURST_MAX = 2_000

const [, , url = ''] = process.argv

const Order = z.object({ id: z.string() })
const shop = contract('shop', {
  start: command({ input: Order }),
  remind: command({ input: Order }),
  reminded: event({ payload: Order }),
})

const flow = workflow(shop, noMigrations, {
  name: 'flow',
  input: Order,
  id: ({ id }) => id,
  run: (w) => w.transaction('a', () => {}),
})

const shopService = service(shop, noMigrations, {
  workflows: [flow],
  subscriptions: [subscribe(shop.reminded, () => {})],
  handlers: {
    start: async ({ workflows, input }) => void (await workflows.start(flow, input)),
    remind: ({ emit, input }) => emit.reminded(input, { delay: '1ms' }),
  },
})

const finished = new EventCounter()
const host = await createServiceStarter({
  system: system('bench', { services: [shopService], clients: [benchClient(shop)] }),
  poolSize: CALLERS,
  onConsumed: () => finished.increment(),
  onWorkflowCompleted: () => finished.increment(),
})(shopService, url, '')

serve({
  workflow: (count = 0) => run('/shop/start', count),
  event: (count = 0) => run('/shop/remind', count),
})

/** Sends `count` commands, and waits until their workflows or events have finished. */
async function run(path: string, count: number): Promise<Sample> {
  const [before, beforeUs, startMs] = [finished.count, cpuUs(), performance.now()]
  let sent = 0
  const sendUpTo = async (end: number): Promise<void> => {
    while (sent < end) {
      sent += 1
      await post(host, path, { id: randomUUID() })
    }
  }
  for (let start = 0; start < count; start += BURST_MAX) {
    const end = Math.min(count, start + BURST_MAX)
    await Promise.all(Array.from({ length: CALLERS }, () => sendUpTo(end)))
    await finished.waitFor(before + end)
  }
  return { rate: (1_000 * count) / (performance.now() - startMs), count, cpuUs: cpuUs() - beforeUs }
}
