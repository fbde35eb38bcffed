/**
 * A small system with each kind of objective: `notes` saves a note after asking an external service,
 * and `archive` consumes the event.
 */
import { event, workflow, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, external, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Note = z.object({ id: z.string() })
const database = sql({ migrations: new URL('./notes/', import.meta.url) })

export const spelling = contract('spelling', {
  check: query({ input: Note, output: z.object({}) }),
})
const toSpelling = edge(spelling, {
  deadline: '500ms',
  ops: { check: { retry: { maxAttempts: 1 } } },
})

export const notes = contract('notes', {
  save: command({
    input: Note,
    refuses: { reserved: Note },
    idempotencyKey: ({ id }) => id,
    http: { route: 'POST /notes' },
  }),
  check: query({ input: Note, output: z.object({}) }),
  saved: event({ payload: Note }),
})

const review = workflow(notes, database, {
  name: 'review',
  input: Note,
  id: ({ id }) => id,
  run: (w) => w.transaction('read', () => {}),
})

export const notesService = service(notes, database, {
  uses: [toSpelling],
  workflows: [review],
  authorize: { save: 'anyone' },
  objectives: {
    save: { availability: 0.99, latency: { within: '1s', target: 0.99 } },
    check: { availability: 0.999 },
  },
  handlers: {
    save: async ({ tx, input, emit, refuse }) => {
      if (input.id === 'reserved') return refuse.reserved(input)
      await tx.query('insert into notes (id) values ($1)', [input.id])
      return emit.saved(input)
    },
    check: withPrepare(
      async ({ input, call }) => call(toSpelling.check, input),
      ({ prepared }) => prepared,
    ),
  },
})

const archiveDatabase = sql({ migrations: new URL('./archive/', import.meta.url) })

const archiveService = service(contract('archive', {}), archiveDatabase, {
  handlers: {},
  subscriptions: [
    subscribe(
      notes.saved,
      async ({ tx, event: { id } }) => {
        await tx.query('insert into notes (id) values ($1)', [id])
      },
      { objectives: { lag: { within: '30s', target: 0.999 } } },
    ),
  ],
})

export const notebook = system('notebook', {
  services: [notesService, archiveService],
  external: [external(spelling)],
})
