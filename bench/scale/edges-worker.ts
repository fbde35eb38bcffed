/**
 * A system with many edges. Arguments: how many, and the measure: a command that emits over one of them, a call
 * over one of them, or the map of all. Each has a process of its own, and does not pay for the garbage of another.
 *
 * There is no database and no socket, so that nothing hides the cost of looking an edge up.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { z } from 'zod'
import { server, standaloneCaller } from '#edge'
import { mapOf } from '#map'
import {
  command,
  contract,
  edge,
  event,
  query,
  type Schema,
  service,
  sql,
  system,
  when,
} from '#model'
import type { Database, Transaction } from '#state'
import { nodeClock, nodeRandom, nodeWheel, type WireResponse } from '#world'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import { post } from '../method/post.ts'

const [, , count = '', measure = ''] = process.argv
const edges = Number(count)

const CALLS = 5_000
const EMITS = 500
const WARM_MS = 2_000
/** A loop that never turns looks overloaded. */
const CALLS_PER_TURN = 20
/** So many edges are mapped in one sample, in one map or in several. */
const MAPPED = 1_000

const nothing: Schema<undefined> = {
  '~standard': { version: 1, vendor: 'bench', validate: () => ({ value: undefined }) },
}
const nowhere = sql({ migrations: new URL('file:///nowhere/') })
const hub = contract('hub', {
  place: command({ input: z.object({ n: z.int() }) }),
  placed: event({ payload: z.object({ n: z.int() }) }),
  cancelled: event({ payload: z.object({ n: z.int() }) }),
})

/** One in the middle hears what is emitted; all others would hear something else. */
const middle = Math.floor(edges / 2)
const leaves = Array.from({ length: edges }, (_, index) => {
  const leaf = contract(`leaf${index}`, { ask: query({ input: nothing, output: nothing }) })
  const heard = index === middle ? hub.placed : hub.cancelled
  const leafService = service(leaf, nowhere, {
    handle: { ask: async () => undefined },
    when: [when(heard, async () => {})],
  })
  return {
    leafService,
    arrow: edge(leaf, { deadline: '1s', ops: { ask: { retry: 2, breaker: {} } } }),
  }
})
const hubService = service(hub, nowhere, {
  uses: leaves.map(({ arrow }) => arrow),
  handle: { place: async ({ input, emit }) => emit.placed(input) },
})
const star = system('star', {
  services: [hubService, ...leaves.map(({ leafService }) => leafService)],
})

const empty: WireResponse = { status: 204, headers: {}, body: new Uint8Array() }
const world = {
  clock: nodeClock,
  timers: nodeWheel(),
  random: nodeRandom,
  network: {
    send: async () => empty,
    listen: () => Promise.reject(new Error('nobody listens here')),
  },
}

const executor = {
  query: async () => ({ rows: [], rowCount: 0 }),
  queryAll: async () => [],
  script: async () => {},
}
const transaction: Transaction = {
  ...executor,
  beforeCommit: () => {},
  savepoint: async (work) => (await work()).value,
}
const database: Database = {
  exclusive: true,
  query: executor.query,
  queryAll: async () => [],
  transaction: async (_options, work) => work(transaction),
  close: async () => {},
}

const { handle } = server({
  service: hubService,
  system: star,
  world,
  database,
  resolve: () => '',
  observe: () => {},
  wake: () => {},
})
const caller = standaloneCaller({ world, resolve: () => 'http://leaf:1', name: 'hub' })
const arrows = leaves.map(({ arrow }) => arrow)

let next = 0
const ask = async (): Promise<void> => {
  next = (next + 1) % arrows.length
  const arrow = arrows[next]
  if (arrow !== undefined) await caller(arrow.ask, undefined)
}
const emit = (): Promise<void> => post({ handle }, '/hub/place', { n: 1 })
const map = async (): Promise<void> => void mapOf(star)

const windows: Readonly<Record<string, () => Promise<number>>> = {
  callUs: async () => (await cpuOf(() => repeated(ask, CALLS))) / CALLS,
  emitUs: async () => (await cpuOf(() => repeated(emit, EMITS))) / EMITS,
  mapUs: async () => (await cpuOf(() => repeated(map, MAPPED / edges))) / MAPPED,
}
const window = windows[measure]
if (window === undefined) throw new Error(`there are ${Object.keys(windows).join(', ')}`)

// oxlint-disable-next-line no-await-in-loop -- one window after the other.
for (const endMs = performance.now() + WARM_MS; performance.now() < endMs;) await window()
serve({ sample: async () => ({ [measure]: await window() }) })

async function repeated(work: () => Promise<void>, times: number): Promise<void> {
  for (let n = 0; n < times; n += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other is what is measured.
    await work()
    // oxlint-disable-next-line no-await-in-loop -- as above.
    if (n % CALLS_PER_TURN === 0) await turn()
  }
}

async function cpuOf(work: () => Promise<void>): Promise<number> {
  const beforeUs = cpuUs()
  await work()
  return cpuUs() - beforeUs
}
