/**
 * A system with a workflow, a schedule and a leader, for tests of the map. It is only
 * analyzed, and never runs.
 */
import { event, on, type Workflow, workflow, schedule, subscribe, withPrepare } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  external,
  query,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'

const Trip = z.object({ id: z.string() })
const keyed = command({ input: Trip, idempotencyKey: 'from-caller' })
const lookup = query({ input: Trip, output: z.boolean() })
const decision = event({ payload: Trip, orderingKey: ({ id }) => id })

const hotel = contract('hotel', { reserve: keyed, release: compensation('reserve'), price: lookup })
const risk = contract('risk', { cleared: decision, flagged: decision, scored: decision })
const bank = contract('bank', {
  charge: keyed,
  isSettled: lookup,
  statements: lookup,
  payOut: keyed,
  report: command({ input: z.object({ token: z.string() }) }),
  notify: command({ input: Trip }),
  rates: lookup,
})
export const trips = contract('trips', {
  book: command({ input: Trip, idempotencyKey: ({ id }) => id }),
  quote: lookup,
})

const databaseOf = (name: string) => sql({ migrations: new URL(`./${name}/`, import.meta.url) })
export const database = databaseOf('trips')
export const rooms = edge(hotel, { only: 'all', deadline: '2s' })
export const pay = edge(bank, { only: ['charge', 'isSettled'], deadline: '3s' })
const books = edge(bank, {
  only: ['statements', 'payOut', 'report', 'notify', 'rates'],
  deadline: '4s',
})

/** Options that the versions of the workflow share. */
export const defaults = { name: 'booking', input: Trip, id: ({ id }: { id: string }) => id }
const nothing = (): undefined => undefined
const prepare = async (): Promise<void> => {}

const booking = workflow(trips, database, {
  ...defaults,
  deadline: '72h',
  concurrency: { max: 100 },
  events: {
    cleared: on(risk.cleared, ({ id }) => id),
    flagged: on(risk.flagged, ({ id }) => id),
  },
  async run(w, trip) {
    await w.call('reserve', rooms.reserve, trip, { compensate: rooms.release })
    await w.wait('review', ['cleared', 'flagged'], { timeout: '48h' })
    await w.call('charge', pay.charge, trip, { pivot: true })
    await w.call('poll', pay.isSettled, trip)
    await w.transaction('confirm', nothing)
  },
})

/** Builds the system. `trips.quote` has a prepare phase, and `trips.book` does not. */
export function createTravel({
  workflows = [booking],
  cron = '30 2 * * *',
  notifies = true,
}: {
  readonly workflows?: readonly Workflow[]
  readonly cron?: string
  readonly notifies?: boolean
} = {}): System {
  const uses = [books.statements, books.payOut, { operation: books.report, tokenField: 'token' }]
  return system('travel', {
    external: [external(bank)],
    services: [
      service(trips, database, {
        uses: [rooms, pay],
        workflows,
        handlers: { book: nothing, quote: withPrepare(prepare, () => true) },
        subscriptions: [subscribe(risk.scored, nothing)],
      }),
      service(hotel, databaseOf('hotel'), {
        handlers: { reserve: nothing, release: nothing, price: () => true },
        schedules: [schedule({ name: 'expire', cron, timeZone: 'Europe/Berlin', run: nothing })],
      }),
      service(risk, databaseOf('risk'), { handlers: {} }),
      service(contract('ledger', {}), databaseOf('ledger'), {
        uses: [books],
        handlers: {},
        schedules: [
          schedule({
            name: 'rates',
            cron: '@hourly',
            missed: 'all',
            run: withPrepare(prepare, nothing),
          }),
        ],
        leaders: [
          leader(
            'statements',
            { every: '5s', uses: notifies ? [...uses, books.notify] : uses },
            withPrepare(prepare, nothing),
          ),
        ],
      }),
    ],
  })
}

export const travel = createTravel()
