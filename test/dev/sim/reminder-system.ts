/**
 * A system with long timers: `reminders` emits delayed events, and `mailer` records and mails them.
 */
import { type Duration, event, subscribe } from 'holdfast'
import { command, contract, service, sql, type System, system } from 'holdfast/services'
import { z } from 'zod'

const Reminder = z.object({ id: z.string(), seconds: z.number(), repeats: z.number().default(0) })
const Id = z.object({ id: z.string() })

/** The contract of the service that sets reminders. */
export const reminders = contract('reminders', {
  set: command({ input: Reminder, idempotencyKey: ({ id }) => id }),
  note: command({ input: Id, idempotencyKey: ({ id }) => id, retention: '1d' }),
  due: event({ payload: Reminder }),
})

const database = () => sql({ migrations: new URL('./reminders/migrations/', import.meta.url) })
const LOG = 'insert into log (id, what) values ($1, $2)'
const after = (seconds: number): { delay: Duration } => ({ delay: `${seconds}s` })

const remindersService = service(reminders, database(), {
  handlers: {
    set: async ({ tx, input, emit }) => {
      await tx.query(LOG, [input.id, 'set'])
      emit.due(input, after(input.seconds))
    },
    note: async ({ tx, input }) => {
      await tx.query(LOG, [input.id, 'note'])
    },
  },
  subscriptions: [
    subscribe(reminders.due, async ({ tx, event: reminder, emit }) => {
      await tx.query(LOG, [reminder.id, 'due'])
      if (reminder.repeats > 0)
        emit.due({ ...reminder, repeats: reminder.repeats - 1 }, after(reminder.seconds))
    }),
  ],
})

/** Builds the system. `mail` runs in the subscriber's transaction, which does not undo it. */
export function createReminderSystem(mail: (id: string) => void = () => {}): System {
  const mailer = service(contract('mailer', {}), database(), {
    handlers: {},
    subscriptions: [
      subscribe(reminders.due, async ({ tx, event: { id } }) => {
        mail(id)
        await tx.query(LOG, [id, 'mailed'])
      }),
    ],
  })
  return system('reminding', { services: [remindersService, mailer] })
}

/** Calls `run` every `ms` milliseconds on the clock of the calling simulated process. */
export function every(ms: number, run: () => void): void {
  setInterval(run, ms)
}
