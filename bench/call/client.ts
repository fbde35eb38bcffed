/**
 * The calling process of one subject of the call bench. Arguments: its name and the port to call.
 *
 * A closed loop: each of so many callers asks again when it was answered. So nobody queues for longer
 * than the subject needs, and what is measured is the call, not an overload.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { peerNamed } from '../method/peer.ts'
import { quantile } from '../method/statistics.ts'
import { held } from './held.ts'
import { question } from './question.ts'

/** A loop that never turns lets no timer fire. */
const CALLS_PER_TURN = 256
const LATENCIES_MAX = 200_000

/** How many callers make a fixed number of calls. */
const CALLERS = 32

const [, , name = '', port = ''] = process.argv
const call = await called()
await checked()

serve({
  async run(callers = 1, ms = 0, least = 0) {
    const end: End = { atMs: performance.now() + ms, least }
    const latenciesUs: number[] = []
    const count = { done: 0, failed: 0 }
    const beforeUs = cpuUs()
    const startedMs = performance.now()
    const rates = await Promise.all(
      Array.from({ length: callers }, async () => {
        await callerUntil(end, latenciesUs, count)
        return (count.done * 1_000) / (performance.now() - startedMs)
      }),
    )
    return {
      done: count.done,
      failed: count.failed,
      // Not that of the last caller: with nobody behind him he may wait 40 ms for Nagle's algorithm.
      rate: Math.max(...rates),
      us: cpuUs() - beforeUs,
      p50: quantile(latenciesUs, 0.5),
      p99: quantile(latenciesUs, 0.99),
    }
  },
  async repeat(calls = 0) {
    const failed = await repeat(calls)
    return { failed, ...held() }
  },
})

/** A load ends when its time is over and so many calls have ended. */
interface End {
  readonly atMs: number
  readonly least: number
}

async function callerUntil(
  { atMs, least }: End,
  latenciesUs: number[],
  count: { done: number; failed: number },
): Promise<void> {
  const isOver = (): boolean => performance.now() >= atMs && count.done + count.failed >= least
  for (let calls = 1; !isOver(); calls += 1) {
    const startedMs = performance.now()
    // oxlint-disable-next-line no-await-in-loop -- a caller asks again when it was answered.
    const isDone = await succeeded()
    if (isDone && latenciesUs.length < LATENCIES_MAX)
      latenciesUs.push((performance.now() - startedMs) * 1_000)
    // Two statements, because `+=` around an `await` loses what others counted meanwhile.
    if (isDone) count.done += 1
    else count.failed += 1
    // A caller that was refused at once asks again in the next turn and does not spin.
    // oxlint-disable-next-line no-await-in-loop -- as above.
    if (!isDone || calls % CALLS_PER_TURN === 0) await turn()
  }
}

async function succeeded(): Promise<boolean> {
  try {
    await call()
    return true
  } catch {
    // Counted by the caller: the share of failures is a result of the bench.
    return false
  }
}

/** Who answers something else must not be fast. */
async function checked(): Promise<void> {
  const answer = JSON.stringify(await call())
  if (!answer.includes('"n":43')) throw new Error(`${name} answered ${answer.slice(0, 200)}`)
}

/** So many calls. Gives the number of those that failed. */
async function repeat(calls: number): Promise<number> {
  const count = { left: calls, failed: 0 }
  const caller = async (): Promise<void> => {
    while (count.left > 0) {
      count.left -= 1
      // oxlint-disable-next-line no-await-in-loop -- a caller asks again when it was answered.
      const isDone = await succeeded()
      if (!isDone) count.failed += 1
      // oxlint-disable-next-line no-await-in-loop -- as above.
      if (!isDone || count.left % CALLS_PER_TURN === 0) await turn()
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
  return count.failed
}

/** A process loads what it measures and nothing else. */
async function called(): Promise<() => Promise<unknown>> {
  const to = Number(port)
  if (name === 'holdfast') return (await import('./echo.ts')).callEcho(to, 'session')
  if (name === 'holdfast over HTTP') return (await import('./echo.ts')).callEcho(to, 'http')
  if (name === 'holdfast, with a key') return (await import('./keyed.ts')).callKeyed(to, 'new')
  if (name === 'holdfast, kept answer') return (await import('./keyed.ts')).callKeyed(to, 'same')
  if (name !== 'framed socket, by hand') return peerCall()
  return (await import('./framed.ts')).callFramed(to, question)
}

async function peerCall(): Promise<() => Promise<unknown>> {
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  const make = (await peerNamed('echo.js', 'clients', name)) as (
    port: number,
    input: unknown,
  ) => Promise<() => Promise<unknown>>
  return make(Number(port), question)
}
