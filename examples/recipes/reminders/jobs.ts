/**
 * A reminder schedule per customer: every day, at the hour and in the time zone of their choice.
 */
import { type Holdfast, job } from 'holdfast'
import { z } from 'zod'

/** A customer's choice is validated, because the hour becomes part of a cron expression. */
const Time = z.object({
  hour: z.int().min(0).max(23),
  timeZone: z.enum(['UTC', ...Intl.supportedValuesOf('timeZone')]),
})

export const remind = job({
  name: 'remind',
  input: z.object({ customerId: z.string() }),
  run: ({ input, scheduledAt, complete }) =>
    complete(async ({ tx }) => {
      await tx.query('insert into reminder values ($1, $2)', [input.customerId, scheduledAt])
    }),
})

/** Creates the customer's schedule, or replaces it. */
export async function setReminder({ jobs }: Holdfast, customerId: string, time: unknown) {
  const { hour, timeZone } = Time.parse(time)
  const cron = `0 ${hour} * * *`
  // After an outage of several days, one reminder is enough.
  await jobs.schedule(remind, customerId, {
    cron,
    timeZone,
    missed: 'latest',
    input: { customerId },
  })
}

export async function stopReminder({ jobs }: Holdfast, customerId: string) {
  await jobs.unschedule(remind, customerId)
}
