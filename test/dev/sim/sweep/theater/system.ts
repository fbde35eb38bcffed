/**
 * A theater with workflows and a payment provider, in which one bug can be turned on.
 */
import { job, workflow, withPrepare } from 'holdfast'
import { command, contract, edge, external, service, sql, system } from 'holdfast/services'
import { stub } from 'holdfast-dev/testing'
import { z } from 'zod'

export type Bug = 'unlocked-seats' | 'repeated-charge' | 'kept-seats' | 'expired-hold'

const Charge = z.object({ cents: z.int() })
const Seats = z.object({ show: z.string(), seats: z.int().min(1).max(4) })
const Hold = z.object({ id: z.string(), show: z.string() })

const bank = contract('bank', {
  charge: command({
    input: Charge,
    refuses: { declined: z.object({}) },
    idempotencyKey: 'from-caller',
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),
})

export const bankStub = stub(bank, { handlers: { charge: () => undefined } })

export const theater = contract('theater', {
  book: command({
    input: Seats,
    output: z.object({ bookingId: z.int() }),
    refuses: { soldOut: z.object({}) },
    idempotencyKey: 'from-caller',
  }),
  donate: command({
    input: z.object({ donationId: z.string(), cents: z.int().positive() }),
    idempotencyKey: ({ donationId }) => donationId,
  }),
  sponsor: command({ input: Seats, idempotencyKey: 'from-caller' }),
  reserve: command({ input: Hold, idempotencyKey: ({ id }) => id }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const toBank = edge(bank, { only: 'all', deadline: '2s' })
const ADD_SEATS = 'update shows set seats = seats + $2 where name = $1'

const expire = job(theater, database, {
  name: 'expire',
  input: Hold,
  run: ({ input: { id, show }, complete }) =>
    complete(async ({ tx }) => {
      const { rowCount } = await tx.query('delete from holds where id = $1', [id])
      if (rowCount === 1) await tx.query(ADD_SEATS, [show, 1])
    }),
})

export function createTheater(bug?: Bug) {
  const sponsoring = workflow(theater, database, {
    name: 'sponsoring',
    input: Seats.extend({ id: z.string() }),
    id: ({ id }) => id,
    async run(w, { show, seats }) {
      await w.transaction('hold', async ({ tx }) => void (await tx.query(ADD_SEATS, [show, -1])), {
        compensate: ({ tx }) => tx.query(ADD_SEATS, [show, bug === 'kept-seats' ? 0 : 1]),
      })
      await w.call('charge', toBank.charge, { cents: seats * 100 }, { pivot: true })
    },
  })
  const payment = workflow(theater, database, {
    name: 'payment',
    input: Hold,
    id: ({ id }) => id,
    async run(w, { id, show }) {
      await w.call('charge', toBank.charge, { cents: 100 }, { pivot: true })
      await w.transaction('confirm', async ({ tx }) => {
        const { rowCount } = await tx.query('delete from holds where id = $1', [id])
        // The hold has expired, so the seat must be taken again.
        if (rowCount === 0 && bug !== 'expired-hold') await tx.query(ADD_SEATS, [show, -1])
      })
    },
  })
  const own = service(theater, database, {
    uses: [toBank],
    workflows: [sponsoring, payment],
    jobs: [expire],
    handlers: {
      book: async ({ tx, input: { show, seats }, refuse }) => {
        const lock = bug === 'unlocked-seats' ? '' : 'for update'
        const found = await tx.query<{ seats: number }>(
          `select seats from shows where name = $1 ${lock}`,
          [show],
        )
        const left = (found.rows[0]?.seats ?? 0) - seats
        if (left < 0) return refuse.soldOut({})
        await tx.query('update shows set seats = $2 where name = $1', [show, left])
        const { rows } = await tx.query<{ id: number }>(
          'insert into bookings (show, seats) values ($1, $2) returning id',
          [show, seats],
        )
        return { bookingId: rows[0]?.id ?? 0 }
      },
      donate: withPrepare(
        async ({ input: { donationId, cents }, call }) => {
          const charge = (attempt: number) =>
            call(
              toBank.charge,
              { cents },
              {
                idempotencyKey: bug === 'repeated-charge' ? `${donationId}-${attempt}` : donationId,
              },
            )
          await charge(1).catch(() => charge(2))
        },
        () => {},
      ),
      reserve: async ({ tx, input, jobs, workflows }) => {
        await tx.query('insert into holds values ($1)', [input.id])
        await tx.query(ADD_SEATS, [input.show, -1])
        await jobs.enqueue(expire, input, { delay: '1m' })
        await workflows.start(payment, input)
      },
      sponsor: async ({ input, workflows }) =>
        void (await workflows.start(sponsoring, { ...input, id: crypto.randomUUID() })),
    },
  })
  return system('theater', {
    services: [own],
    external: [external(bank, { stub: new URL(import.meta.url) })],
  })
}
