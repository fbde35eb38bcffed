/** The services of the `neighbor` benchmark, and the two tenants that call them. */
import { randomUUID } from 'node:crypto'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { apiKey, command, contract, event, saga, service, sql, subscribe, system } from 'holdfast'
import { serve } from 'holdfast/node'
import { z } from 'zod'
import { serve as serveCommands } from '../method/child.ts'
import { quantile } from '../method/statistics.ts'
import { cpuUs } from '../method/usage.ts'

/** Each tenant sends requests at this rate, which is its quota. */
const REQUESTS_PER_SECOND = 50

const Note = z.object({ id: z.string(), title: z.string(), sentMs: z.number() })
const options = { principal: z.object({ id: z.string(), tenant: z.string() }) }
const notes = contract(
  'notes',
  {
    add: command({
      input: z.object({ notes: z.array(Note), isSlow: z.boolean() }),
      http: { route: 'POST /notes' },
    }),
    added: event({ payload: Note, orderingKey: ({ id }) => id }),
  },
  options,
)
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const report = saga(notes, database, {
  name: 'report',
  state: z.object({ id: z.string() }),
  id: ({ id }) => id,
  steps: (steps) =>
    steps.local('build', async ({ tx }) => void (await tx.query('select pg_sleep(2)'))),
})

const notesService = service(notes, database, {
  authenticate: apiKey({ toPrincipal: ({ credential }) => ({ id: 'user', tenant: credential }) }),
  authorize: { add: 'authenticated' },
  quota: { perSecond: REQUESTS_PER_SECOND, burst: 2 * REQUESTS_PER_SECOND },
  sagas: [report],
  handlers: {
    add: async ({ input, emit, sagas }) => {
      for (const note of input.notes) emit.added(note)
      if (input.isSlow) await sagas.start(report, { id: randomUUID() })
    },
  },
})

let deliveriesMs: number[] = []

const mailService = service(contract('mail', {}, options), database, {
  handlers: {},
  subscriptions: [
    subscribe(notes.added, async ({ tx, event: { id, title, sentMs } }) => {
      await tx.query('insert into note values ($1, $2)', [id, title])
      deliveriesMs.push(performance.now() - sentMs)
    }),
  ],
})

const { origin } = await serve(system('office', { services: [notesService, mailService] }), {
  environment: { DATABASE_URL: process.argv[2], PORT: '0' },
  onTelemetry: () => {},
})

/** Returns the duration of the request in ms, or `undefined` if it failed. */
async function add(tenant: 'acme' | 'evil', count: number): Promise<number | undefined> {
  const sentMs = performance.now()
  const title = tenant === 'evil' ? 'too long for the subscriber' : 'fine'
  const added = Array.from({ length: count }, () => ({ id: randomUUID(), title, sentMs }))
  const response = await fetch(`${origin}/notes`, {
    method: 'POST',
    headers: { authorization: `Bearer ${tenant}`, 'content-type': 'application/json' },
    body: JSON.stringify({ notes: added, isSlow: tenant === 'evil' }),
  })
  await response.arrayBuffer()
  return response.ok ? performance.now() - sentMs : undefined
}

/** Sends requests at a fixed rate, without waiting for their responses. */
async function load(durationMs: number, send: () => Promise<number | undefined>) {
  const intervalMs = 1_000 / REQUESTS_PER_SECOND
  const times = Array.from(
    { length: durationMs / intervalMs },
    (_, n) => (n + Math.random()) * intervalMs,
  )
  return Promise.all(times.map((ms) => sleep(ms).then(send)))
}

serveCommands({
  async measure(durationMs = 0, failingEvents = 0) {
    deliveriesMs = []
    const loopDelay = monitorEventLoopDelay({ resolution: 1 })
    loopDelay.enable()
    const [startMs, startCpuUs] = [performance.now(), cpuUs()]
    const [results] = await Promise.all([
      load(durationMs, () => add('acme', 1)),
      failingEvents > 0 && load(durationMs, () => add('evil', failingEvents)),
    ])
    const nodeCpuPercent = (cpuUs() - startCpuUs) / (10 * (performance.now() - startMs))
    loopDelay.disable()
    const requestsMs = results.map((ms) => ms ?? Infinity)
    const accepted = results.filter((ms) => ms !== undefined).length
    for (let waits = 0; deliveriesMs.length < accepted; waits += 1) {
      if (waits === 3_000)
        throw new Error(`${accepted - deliveriesMs.length} events did not arrive.`)
      await sleep(10)
    }
    return {
      requestP99Ms: quantile(requestsMs, 0.99),
      deliveryP99Ms: quantile(deliveriesMs, 0.99),
      eventLoopP99Ms: loopDelay.percentile(99) / 1e6,
      nodeCpuPercent,
    }
  },
})
