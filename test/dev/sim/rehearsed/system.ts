/**
 * A sharded service whose entry points run the statement that they are sent, with the owner as `$1`.
 */
import { event, workflow, schedule, type SqlExecutor, subscribe, withPrepare } from 'holdfast'
import { command, contract, query, service, sql, system, type System } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Work = z.object({ owner: z.string(), text: z.string() })
const keyed = { input: Work, idempotencyKey: 'from-caller' } as const

export const notes = contract(
  'notes',
  {
    write: command({ ...keyed, output: z.string() }),
    read: query({ input: Work, output: z.string() }),
    prepared: command(keyed),
    viaEvent: command(keyed),
    viaWorkflow: command(keyed),
    requested: event({ payload: Work, orderingKey: ({ owner }) => owner }),
  },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

const database = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { notes: 'owner', handles: 'owner' },
  unshardedTables: ['colors'],
  buckets: 64,
})

async function run(tx: SqlExecutor, { owner, text }: z.infer<typeof Work>): Promise<string> {
  return JSON.stringify((await tx.query(text, text.includes('$1') ? [owner] : [])).rows)
}

const later = workflow(notes, database, {
  name: 'later',
  input: Work,
  id: ({ owner }) => owner,
  shardBy: ({ input }) => input.owner,
  run: (w, work) => w.transaction('run', async ({ tx }) => void (await run(tx, work))),
})

const byOwner = ({ input }: { input: { owner: string } }): string => input.owner

/** Creates the system. `scheduled` is a statement that a schedule runs every second. */
export function createNotes(options: { scheduled?: string; hasTenancy?: boolean } = {}): System {
  const { scheduled, hasTenancy = false } = options
  const notesService = service(notes, database, {
    ...(hasTenancy && { tenancy: { role: 'notes_tenant' } }),
    workflows: [later],
    shardBy: {
      write: byOwner,
      read: byOwner,
      prepared: byOwner,
      viaEvent: byOwner,
      viaWorkflow: byOwner,
    },
    handlers: {
      write: async ({ tx, input }) => run(tx, input),
      read: async ({ tx, input }) => run(tx, input),
      prepared: withPrepare(
        async ({ read, input }) => read(async (tx) => run(tx, input)),
        () => {},
      ),
      viaEvent: ({ emit, input }) => emit.requested(input),
      viaWorkflow: async ({ workflows, input }) => void (await workflows.start(later, input)),
    },
    subscriptions: [
      subscribe(notes.requested, async ({ tx, event: work }) => void (await run(tx, work)), {
        shardBy: ({ event: work }) => work.owner,
      }),
    ],
    schedules:
      scheduled === undefined
        ? []
        : [
            schedule({
              name: 'sweep',
              cron: '* * * * * *',
              run: async ({ tx }) => void (await tx.query(scheduled)),
            }),
          ],
  })
  return system('rehearsed', { services: [notesService] })
}
