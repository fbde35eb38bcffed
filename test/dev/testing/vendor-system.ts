/**
 * A workflow that times out while its step waits for an SDK that cannot be aborted.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const State = z.object({ id: z.string() })
const database = sql({ migrations: new URL('../sim/audit/migrations/', import.meta.url) })

export const hosting = contract('hosting', { setUp: command({ input: State }) })

/** Returns a system that reports each effect at the vendor. */
export function declareHosting(onEffect: (effect: string) => void) {
  const setUp = workflow(hosting, database, {
    name: 'setUp',
    input: State,
    id: ({ id }) => id,
    deadline: '10s',
    async run(w) {
      await w.step('create', () => sleep(90_000).then(() => onEffect('created')), {
        compensate: () => onEffect('deleted'),
      })
    },
  })
  const hostingService = service(hosting, database, {
    workflows: [setUp],
    handlers: { setUp: async ({ workflows, input }) => void (await workflows.start(setUp, input)) },
  })
  return system('hosting', { services: [hostingService] })
}
