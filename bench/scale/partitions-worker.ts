/**
 * The same number of events over few partitions or over many. Arguments: how many carry events, the URL of the
 * source, and one of a target for each edge.
 *
 * An edge has four partitions. More are more subscribers; fewer are keys that all fall into the same one.
 */
import { partitionOf } from '#edge'
import type { Sample } from '../method/bench.ts'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { post } from '../method/post.ts'
import { openShop } from './shop.ts'

/** What all subscribers together hear in a window: what one command may emit, and 15 for each of 64 partitions. */
const EVENTS = 960
const WARM_WINDOWS = 20

const [, , partitions = '', source = '', ...targets] = process.argv
const shop = await openShop(source, targets)
const orders = await shop.startOrders()

const keys: string[] = []
for (let n = 0; keys.length < EVENTS / targets.length; n += 1) {
  if (partitionOf({ key: `o${n}`, id: '' }) < Number(partitions)) keys.push(`o${n}`)
}

// oxlint-disable-next-line no-await-in-loop -- one window after the other.
for (let n = 0; n < WARM_WINDOWS; n += 1) await sample()
serve({ sample })

/** From the commit on: to emit is cheaper where one event goes to many. */
async function sample(): Promise<Sample> {
  const all = shop.effects.count + EVENTS
  await post(orders, '/orders/place', keys)
  const beforeUs = cpuUs()
  await shop.effects.until(all)
  return { partitionsUs: (cpuUs() - beforeUs) / EVENTS }
}
