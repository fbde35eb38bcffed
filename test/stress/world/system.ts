/**
 * The simulated version of the stress test system. `writers` emits ordered (`kept`), unordered
 * (`loose`) and delayed (`later`) events. `readers` records them and occasionally fails at random.
 */
import { event, type SqlExecutor, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Payload = z.object({ id: z.string(), key: z.string(), n: z.int() })

export const writers = contract('writers', {
  write: command({
    input: z.object({ id: z.string(), keys: z.array(z.string()) }),
    idempotencyKey: ({ id }) => id,
    refuses: { regret: z.object({}) },
  }),
  kept: event({ payload: Payload, orderingKey: ({ key }) => key }),
  loose: event({ payload: Payload }),
  later: event({ payload: Payload }),
})

const writersService = service(
  writers,
  sql({ migrations: new URL('./writers/', import.meta.url) }),
  {
    handlers: {
      write: async ({ tx, input: { id, keys }, emit, refuse }) => {
        for (const key of keys) {
          const { rows } = await tx.query<{ n: number }>(
            'update line set n = n + 1 where key = $1 returning n',
            [key],
          )
          emit.kept({ id: `${id} ${key}`, key, n: rows[0]?.n ?? 0 })
          await tx.query('insert into written (id) values ($1)', [`${id} ${key}`])
        }
        emit.loose({ id: `${id} loose`, key: '', n: 0 })
        emit.later({ id: `${id} later`, key: '', n: 0 }, { delay: '2s' })
        await tx.query('insert into written (id) values ($1), ($2)', [`${id} loose`, `${id} later`])
        // Roll back one in ten writes after it has emitted its events.
        return id.endsWith('7') ? refuse.regret({}) : undefined
      },
    },
  },
)

async function recordEvent({ tx, event: { id, key, n } }: SubscriberContext): Promise<void> {
  if (Math.random() < 0.05) throw new Error('simulated subscriber failure')
  await tx.query('insert into seen (id, key, n) values ($1, $2, $3)', [id, key, n])
}

interface SubscriberContext {
  readonly tx: SqlExecutor
  readonly event: z.infer<typeof Payload>
}

const readersService = service(
  contract('readers', {}),
  sql({ migrations: new URL('./readers/', import.meta.url) }),
  {
    handlers: {},
    subscriptions: [
      subscribe(writers.kept, recordEvent),
      subscribe(writers.loose, recordEvent),
      subscribe(writers.later, recordEvent),
    ],
  },
)

export const stressSystem = system('stressed', { services: [writersService, readersService] })
