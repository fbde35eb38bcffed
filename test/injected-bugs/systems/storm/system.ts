/**
 * A service that retries calls to a dependency, used to measure retry load while half of the calls
 * fail.
 */
import { withPrepare } from 'holdfast'
import { contract, edge, external, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const look = query({ input: z.object({ n: z.int() }), output: z.object({ n: z.int() }) })

export const front = contract('front', { look })
export const back = contract('back', { look })

const toBack = edge(back, {
  deadline: '3s',
  firstAttemptTimeout: '1800ms',
  ops: { look: { retry: { maxAttempts: 3 }, breaker: false } },
})

const frontService = service(
  front,
  sql({ migrations: new URL('./migrations/', import.meta.url) }),
  {
    uses: [toBack],
    handlers: {
      look: withPrepare(
        async ({ input, call }) => call.outcome(toBack.look, input),
        ({ input }) => input,
      ),
    },
  },
)

export const storming = system('storming', { services: [frontService], external: [external(back)] })
