/**
 * One subject of the events bench in its process: both ends of its pipe. Arguments: its name, the URLs
 * of the source and of the target.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { peerNamed } from '../method/peer.ts'
import { connected } from '../method/postgres.ts'
import { quantile } from '../method/statistics.ts'
import { Effects } from './effects.ts'
import { SENDERS, SOURCE_TABLES, type StartPipe, TARGET_TABLES } from './pipe.ts'

const [, , name = '', source = '', target = ''] = process.argv
/** Each loads what it measures and nothing else. */
const own: Readonly<Record<string, () => Promise<StartPipe>>> = {
  'hand-written': async () => (await import('./floor.ts')).startFloor,
  holdfast: async () => (await import('./holdfast.ts')).startHoldfast('place'),
  'holdfast, batch subscription': async () =>
    (await import('./holdfast.ts')).startHoldfast('place', 'batch'),
  'holdfast, with a key': async () => (await import('./holdfast.ts')).startHoldfast('placeOnce'),
}

const effects = new Effects()
const start = await (own[name] ?? peerPipe)()
/** When each order was sent that has no effect yet, while that is asked. */
const sentMs = new Map<string, number>()
const latenciesMs: number[] = []
const pipe = await start({ source, target }, (orderId) => {
  const atMs = sentMs.get(orderId)
  if (atMs !== undefined) latenciesMs.push(performance.now() - atMs)
  sentMs.delete(orderId)
  effects.add()
})

serve({
  async burst(ms = 0) {
    const [before, beforeUs, startedMs] = [effects.count, cpuUs(), performance.now()]
    const count = await sendUntil(startedMs + ms)
    await effects.until(before + count)
    const seconds = (performance.now() - startedMs) / 1_000
    return { count, rate: count / seconds, us: (cpuUs() - beforeUs) / count }
  },
  async calm(perSecond = 0, ms = 0) {
    latenciesMs.length = 0
    await sendEvenly(perSecond, ms)
    await effects.until(effects.count + sentMs.size)
    return { p50: quantile(latenciesMs, 0.5), p99: quantile(latenciesMs, 0.99) }
  },
})

/** An open loop: orders come at their times, whether those before are done or not. */
async function sendEvenly(perSecond: number, ms: number): Promise<void> {
  const startedMs = performance.now()
  const sending: Promise<void>[] = []
  for (let sent = 0; sent < (perSecond * ms) / 1_000; sent += 1) {
    const dueMs = startedMs + (sent * 1_000) / perSecond
    const earlyMs = dueMs - performance.now()
    // oxlint-disable-next-line no-await-in-loop -- one after the other, each at its time.
    if (earlyMs > 0) await pause(earlyMs)
    const orderId = randomUUID()
    // Counted from when it should have been sent, so that a late sender hides nothing.
    sentMs.set(orderId, dueMs)
    sending.push(pipe.send(orderId))
  }
  await Promise.all(sending)
}

/** Gives the number of orders. */
async function sendUntil(endMs: number): Promise<number> {
  let sent = 0
  const sender = async (): Promise<void> => {
    do {
      sent += 1
      // oxlint-disable-next-line no-await-in-loop -- a sender sends one order after the other.
      await pipe.send(randomUUID())
    } while (performance.now() < endMs)
  }
  await Promise.all(Array.from({ length: SENDERS }, sender))
  return sent
}

async function peerPipe(): Promise<StartPipe> {
  await tables(source, SOURCE_TABLES)
  await tables(target, TARGET_TABLES)
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  return (await peerNamed('events.js', 'pipes', name)) as StartPipe
}

async function tables(url: string, text: string): Promise<void> {
  const client = await connected(url)
  await client.query(text)
  await client.end()
}
