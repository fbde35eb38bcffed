/**
 * Tests console output in a simulation. Output from services goes to the trace, because many seeds
 * would flood the terminal. Output from the workload is printed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const parrot = contract('parrot', { say: command({ input: z.string(), idempotencyKey: String }) })
const birds = system('birds', {
  services: [
    service(parrot, sql({ migrations: new URL('./bank/migrations/', import.meta.url) }), {
      handlers: {
        say: ({ input }) => {
          console.log('%s, says the parrot', input)
        },
      },
    }),
  ],
})

test('service output goes to the trace, and workload output goes to the terminal', async (t) => {
  const printed = t.mock.method(console, 'log', () => {})

  const { violations } = await simulate(birds, {
    seeds: [1],
    faults: [],
    keepTrace: true,
    workload: async (w) => {
      console.log('from the workload')
      await w.client(parrot).say('hello')
    },
    finally: { 'always fails': () => false },
  })

  assert.deepEqual(
    printed.mock.calls.map(({ arguments: args }) => args),
    [['from the workload']],
  )
  assert.match(violations[0]?.trace?.join('\n') ?? '', /parrot#1 +output +hello, says the parrot/)
})
