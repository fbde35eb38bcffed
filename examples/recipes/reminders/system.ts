/**
 * A reminder schedule per customer: every day, at the hour and in the time zone of their choice.
 */
import { job } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Customer = z.object({ customerId: z.string() })

export const reminders = contract('reminders', {
  set: command({
    input: Customer.extend({
      hour: z.int().min(0).max(23),
      timeZone: z.enum(['UTC', ...Intl.supportedValuesOf('timeZone')]),
    }),
  }),
  stop: command({ input: Customer }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const remind = job(reminders, database, {
  name: 'remind',
  input: Customer,
  run: ({ input, slot, complete }) =>
    complete(async ({ tx }) => {
      await tx.query('insert into reminder values ($1, $2)', [input.customerId, slot])
    }),
})

const remindersService = service(reminders, database, {
  jobs: [remind],
  handlers: {
    async set({ input: { customerId, hour, timeZone }, jobs }) {
      await jobs.schedule(remind, customerId, {
        cron: `0 ${hour} * * *`,
        timeZone,
        input: { customerId },
      })
    },
    async stop({ input, jobs }) {
      await jobs.unschedule(remind, input.customerId)
    },
  },
})

export const recipe = system('reminders', { services: [remindersService] })
