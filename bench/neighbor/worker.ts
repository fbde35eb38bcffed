/** The services of the `neighbor` benchmark. */
import { randomUUID } from 'node:crypto'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { command, contract, event, workflow, service, sql, subscribe, system } from 'holdfast'
import { apiKey } from 'holdfast/auth'
import { serve } from 'holdfast/node'
import { z } from 'zod'
import { serve as serveCommands } from '../method/child.ts'
import { quantile } from '../method/statistics.ts'
import { cpuUs } from '../method/usage.ts'
import { nowMs, REQUESTS_PER_SECOND } from './load.ts'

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

const report = workflow(notes, database, {
  name: 'report',
  input: z.object({ id: z.string() }),
  id: ({ id }) => id,
  run: (w) => w.transaction('build', async ({ tx }) => void (await tx.query('select pg_sleep(2)'))),
})

const notesService = service(notes, database, {
  authenticate: apiKey({ toPrincipal: ({ credential }) => ({ id: 'user', tenant: credential }) }),
  authorize: { add: 'authenticated' },
  quota: { perSecond: REQUESTS_PER_SECOND, burst: 2 * REQUESTS_PER_SECOND },
  workflows: [report],
  handlers: {
    add: async ({ input, emit, workflows }) => {
      for (const note of input.notes) emit.added(note)
      if (input.isSlow) await workflows.start(report, { id: randomUUID() })
    },
  },
})

let deliveriesMs: number[] = []

const mailService = service(contract('mail', {}, options), database, {
  handlers: {},
  subscriptions: [
    subscribe(notes.added, async ({ tx, event: { id, title, sentMs } }) => {
      await tx.query('insert into note values ($1, $2)', [id, title])
      deliveriesMs.push(nowMs() - sentMs)
    }),
  ],
})

const { origin } = await serve(system('office', { services: [notesService, mailService] }), {
  environment: { DATABASE_URL: process.argv[2], PORT: '0' },
  onTelemetry: () => {},
})

const loopDelay = monitorEventLoopDelay({ resolution: 1 })
let start = { ms: 0, cpuUs: 0 }

serveCommands({
  async begin() {
    deliveriesMs = []
    loopDelay.reset()
    loopDelay.enable()
    start = { ms: nowMs(), cpuUs: cpuUs() }
    return { port: Number(new URL(origin).port) }
  },
  async end(accepted = 0) {
    const nodeCpuPercent = (cpuUs() - start.cpuUs) / (10 * (nowMs() - start.ms))
    loopDelay.disable()
    for (let waits = 0; deliveriesMs.length < accepted; waits += 1) {
      if (waits === 3_000)
        throw new Error(`${accepted - deliveriesMs.length} events did not arrive.`)
      await sleep(10)
    }
    return {
      deliveryP99Ms: quantile(deliveriesMs, 0.99),
      eventLoopP99Ms: loopDelay.percentile(99) / 1e6,
      nodeCpuPercent,
    }
  },
})
