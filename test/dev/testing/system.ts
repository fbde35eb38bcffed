/**
 * A small system that has one of everything that the test kit controls.
 */
import { dependency, event, workflow, schedule, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, external, query, service, sql, system } from 'holdfast/services'
import { jwt } from 'holdfast/jwt'
import { z } from 'zod'
import { bank } from './bank.ts'

const Booking = z.object({ id: z.string(), cents: z.int() })
const principal = z.object({ id: z.string(), tenant: z.string() })

export const mail = contract('mail', {
  check: query({
    input: z.object({ id: z.string() }),
    output: z.boolean(),
    refuses: { blocked: z.object({}) },
  }),
  bounced: event({ payload: z.object({ address: z.string() }) }),
})

export const lodging = contract(
  'lodging',
  {
    book: command({
      input: Booking,
      idempotencyKey: ({ id }) => id,
      idempotencyScope: 'principal',
      http: { route: 'POST /bookings' },
    }),
    whoami: query({ input: z.object({}), output: z.string(), http: { route: 'GET /me' } }),
    verify: query({ input: z.object({ id: z.string() }), output: z.boolean() }),
    fail: command({ input: z.object({ how: z.enum(['throw', 'sql', 'later']) }) }),
    booked: event({ payload: Booking.extend({ at: z.date() }) }),
    reminded: event({ payload: z.object({ id: z.string() }) }),
    noted: event({ payload: z.object({ id: z.string() }) }),
  },
  { principal },
)

export const greeting = dependency('greeting', () => 'hello')

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const toBank = edge(bank, { only: ['charge'], deadline: '2s' })
const toMail = edge(mail, { only: ['check'], deadline: '2s' })
const INSERT = 'insert into log (line) values ($1)'

const stay = workflow(lodging, database, {
  name: 'stay',
  input: Booking,
  id: ({ id }) => id,
  deadline: '30d',
  async run(w, booking) {
    await w.call('charge', toBank.charge, booking, { pivot: true })
    await w.transaction('paid', async ({ tx }) => void (await tx.query(INSERT, [`paid ${w.id}`])))
    await w.sleep('wait', '3d')
    await w.transaction('end', async ({ tx }) => void (await tx.query(INSERT, [`ended ${w.id}`])))
  },
})

const lodgingService = service(lodging, database, {
  uses: [toBank, toMail],
  dependencies: [greeting],
  workflows: [stay],
  authenticate: jwt({
    audience: 'lodging',
    toPrincipal: ({ sub, org }) => ({ id: sub, tenant: org }),
  }),
  authorize: { book: 'authenticated', whoami: 'authenticated' },
  handlers: {
    book: async ({ input, emit, workflows }) => {
      emit.booked({ ...input, at: new Date() })
      emit.reminded({ id: input.id }, { delay: '10m' })
      emit.noted({ id: input.id })
      await workflows.start(stay, input)
    },
    whoami: ({ principal: user, use }) => `${use(greeting)} ${user?.id} of ${user?.tenant}`,
    verify: withPrepare(
      async ({ input, call }) => (await call.outcome(toMail.check, input)).kind === 'ok',
      ({ prepared }) => prepared,
    ),
    fail: async function failOnPurpose({ input, tx, emit }) {
      emit.reminded({ id: 'poison' })
      if (input.how === 'throw') throw new RangeError('out of range')
      if (input.how === 'sql') await tx.query('select * from missing')
    },
  },
  subscriptions: [
    subscribe(mail.bounced, async ({ tx, event: { address }, principal: user }) => {
      await tx.query(INSERT, [`bounced ${address} for ${user?.id}`])
    }),
  ],
  schedules: [
    schedule({
      name: 'nightly',
      cron: '0 2 * * *',
      run: async ({ tx }) => void (await tx.query(INSERT, ['nightly'])),
    }),
  ],
})

const mailService = service(mail, database, {
  handlers: { check: () => true },
  subscriptions: [
    subscribe(
      lodging.booked,
      async ({ tx, event: { id } }) => void (await tx.query(INSERT, [`booked ${id}`])),
    ),
    subscribe(lodging.reminded, async ({ tx, event: { id } }) => {
      if (id === 'poison') throw new SyntaxError('cannot remind')
      await tx.query(INSERT, [`reminded ${id}`])
    }),
  ],
})

export const hotel = system('hotel', {
  services: [lodgingService, mailService],
  external: [external(bank, { stub: new URL('./bank-stub.ts', import.meta.url) })],
})
