/**
 * A hunt runs a hundred worlds: what services print there is for the trace, and what the load prints for people.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast'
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

test('what a service prints stands in the trace, what the load prints on the terminal', async (t) => {
  const printed = t.mock.method(console, 'log', () => {})

  const { violations } = await simulate(birds, {
    seeds: [1],
    faults: [],
    keepTrace: true,
    workload: async (w) => {
      console.log('a load')
      await w.client(parrot).say('hello')
    },
    finally: { 'nobody spoke': () => false },
  })

  assert.deepEqual(
    printed.mock.calls.map(({ arguments: given }) => given),
    [['a load']],
  )
  assert.match(violations[0]?.trace?.join('\n') ?? '', /parrot#1 +said +hello, says the parrot/)
})
