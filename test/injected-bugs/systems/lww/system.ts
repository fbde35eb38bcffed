/**
 * A last-write-wins register with two replicas. Each accepts writes and publishes them to the
 * other.
 *
 * Each write gets a higher version than the value it replaces, which preserves causal order.
 * Timestamps from two different clocks would not.
 */
import { event, type SqlExecutor, subscribe } from 'holdfast'
import { command, contract, query, type Service, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Word = z.object({ text: z.string(), version: z.number(), place: z.string() })

const place = {
  write: command({ input: z.object({ text: z.string() }), idempotencyKey: ({ text }) => text }),
  read: query({ input: z.object({}), output: Word }),
  written: event({ payload: Word, orderingKey: () => 'word' }),
}

export const east = contract('east', place)
export const west = contract('west', place)

function createReplica(own: typeof east, other: typeof east): Service {
  const { name } = own['~contract']
  return service(own, sql({ migrations: new URL('./migrations/', import.meta.url) }), {
    handlers: {
      write: async ({ tx, input, emit }) => {
        const known = await current(tx)
        const word = { text: input.text, version: known.version + 1, place: name }
        await storeIfNewer(tx, word)
        emit.written(word)
      },
      read: async ({ tx }) => current(tx),
    },
    subscriptions: [
      subscribe(other.written, async ({ tx, event: word }) => storeIfNewer(tx, word)),
    ],
  })
}

async function current(executor: SqlExecutor): Promise<z.infer<typeof Word>> {
  const { rows } = await executor.query<z.infer<typeof Word>>(
    'select text, version, place from word',
  )
  return rows[0] ?? { text: '', version: 0, place: '' }
}

/** Stores the word if it is newer. The replica's name breaks ties between concurrent writes. */
async function storeIfNewer(tx: SqlExecutor, word: z.infer<typeof Word>): Promise<void> {
  await tx.query(
    'update word set text = $1, version = $2, place = $3 where (version, place) < ($2, $3)',
    [word.text, word.version, word.place],
  )
}

export const places = system('places', {
  services: [createReplica(east, west), createReplica(west, east)],
})
