/**
 * The calling process of one subject of the overload bench. Argument: its name.
 */
import { serve } from '../method/child.ts'
import { peerNamed } from '../method/peer.ts'
import { offer } from './load.ts'

type Attempt = (signal: AbortSignal) => Promise<unknown>

const [, , name = ''] = process.argv
/** Before the load, one after the other. */
const WARM_CALLS = 25

/** What ends with the present load. */
let load = new AsyncDisposableStack()
let attempts = 0
let call: () => Promise<unknown> = () => Promise.reject(new Error('nobody said whom to call'))

serve({
  async begin(port = 0) {
    load = new AsyncDisposableStack()
    call = await callOf(port)
    return { answered: await warm() }
  },

  async offer(rate = 0, settleMs = 0, countedMs = 0) {
    const before = attempts
    const { arrivals, ...found } = await offer(rate, { settleMs, countedMs }, call)
    return { ...found, attempts: (attempts - before) / arrivals }
  },

  async end() {
    await load.disposeAsync()
    return {}
  },
})

/** Loads what is measured and nothing else. */
async function callOf(port: number): Promise<() => Promise<unknown>> {
  if (name === 'hand-written') return (await import('./floor.ts')).callFloor(port, () => count(1))
  if (name === 'holdfast') return (await import('./holdfast.ts')).callSlow(port, count)
  const counted =
    (attempt: Attempt): Attempt =>
    (signal) => {
      count(1)
      return attempt(signal)
    }
  // The peers' modules are JavaScript; `peerNamed` saw that this is a function.
  const make = (await peerNamed('overload.js', 'clients', name)) as (
    port: number,
    counted: (attempt: Attempt) => Attempt,
    load: AsyncDisposableStack,
  ) => Promise<() => Promise<unknown>>
  return make(port, counted, load)
}

/** The first calls of a cold process may come too late; if all do, there is nothing to measure. */
async function warm(): Promise<number> {
  let answered = 0
  for (let calls = 0; calls < WARM_CALLS; calls += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other: no overload yet.
    answered += await call().then(
      () => 1,
      () => 0,
    )
  }
  if (answered === 0) throw new Error(`${name} answered none of ${WARM_CALLS} single calls`)
  return answered
}

function count(more: number): void {
  attempts += more
}
