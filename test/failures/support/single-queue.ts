/**
 * A naive orders service that delivers all lines through a single FIFO queue, one at a time.
 */
import type { CustomServer } from 'holdfast-dev/sim'
import { sleep, sendToWarehouse } from './shop.ts'

/** The delay between attempts to deliver the same line. */
const RETRY_MS = 500

/** Appends lines to a persistent queue and delivers them to the warehouse, oldest first. */
export const ordersInOneQueue: CustomServer = (machine) => {
  const lines = machine.persistent('lines', () => new Set<string>())
  const queue = machine.persistent('queue', (): string[] => [])
  void deliverQueue(queue)
  return {
    fetch: async (request) => {
      const line = await request.text()
      if (!lines.has(line)) queue.push(line)
      lines.add(line)
      return Response.json({})
    },
  }
}

async function deliverQueue(queue: string[]): Promise<never> {
  for (;;) {
    const [oldest] = queue
    if (oldest !== undefined && (await sendToWarehouse(oldest))) queue.shift()
    else await sleep(RETRY_MS)
  }
}
