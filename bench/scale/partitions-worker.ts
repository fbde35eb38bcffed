/**
 * Delivers a fixed number of events over few or many partitions.
 * Arguments: the number of partitions, the URL of the source database, and one target URL per subscriber.
 *
 * An edge has four partitions. More partitions need more subscribers, and fewer need keys that hash to the same one.
 */
import { partitionOf } from '../../packages/holdfast/src/execution/outbox/index.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { post } from '../method/services.ts'
import { cpuUs } from '../method/usage.ts'
import { startShop } from './shop.ts'

/** Deliveries per sample. This is divisible by 64 and below the number of events that one command may emit. */
const EVENTS = 960
const WARM_UP_SAMPLES = 5

const [, , partitions = '', source = '', ...targets] = process.argv
const shop = await startShop(source, targets)
const orders = await shop.startOrders()

const keys: string[] = []
for (let n = 0; keys.length < EVENTS / targets.length; n += 1) {
  if (partitionOf({ key: `o${n}`, id: '' }) < Number(partitions)) keys.push(`o${n}`)
}

for (let n = 0; n < WARM_UP_SAMPLES; n += 1) await sample()
serve({ sample })

/** Excludes the command, which is cheaper per delivery when each event has many subscribers. */
async function sample(): Promise<Sample> {
  const expected = shop.consumed.count + EVENTS
  await post(orders, '/orders/place', keys)
  const beforeUs = cpuUs()
  await shop.consumed.waitFor(expected)
  return { deliverUs: (cpuUs() - beforeUs) / EVENTS }
}
