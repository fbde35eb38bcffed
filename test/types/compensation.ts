/** Compile-time rules of `compensation`. The type checker runs this file; nothing imports it. */
import { event, withPrepare } from 'holdfast'
import { command, compensation, contract, edge, query, service, sql } from 'holdfast/services'
import { z } from 'zod'

const input = z.object({ orderId: z.string() })
const reserve = command({
  input,
  output: z.object({ count: z.string().transform(Number) }),
  idempotencyKey: (order) => order.orderId,
})
const inventory = contract('inventory', { reserve, release: compensation('reserve') })
const stock = edge(inventory, {
  only: 'all',
  deadline: '1s',
  ops: { release: { retry: { maxAttempts: 5 } } },
})

stock.release.operation.compensates satisfies 'reserve'
stock.reserve.operation.compensates satisfies undefined

service(inventory, sql({ migrations: new URL('file:///') }), {
  handlers: {
    reserve: () => ({ count: '1' }),
    release: withPrepare(
      async ({ output }) => {
        // @ts-expect-error -- the original may not have succeeded
        output satisfies { count: number }
        return output?.count
      },
      ({ input: order, output, prepared }) => {
        order.orderId satisfies string
        output.count satisfies number
        prepared satisfies number | undefined
      },
    ),
  },
})

// @ts-expect-error -- no such operation
contract('a', { reserve, release: compensation('book') })
// @ts-expect-error -- no idempotency key
contract('a', { reserve: command({ input }), release: compensation('reserve') })
// @ts-expect-error -- a query
contract('a', { find: query({ input, output: input }), release: compensation('find') })
// @ts-expect-error -- an event
contract('a', { placed: event({ payload: input }), release: compensation('placed') })
// @ts-expect-error -- a compensation
contract('a', { reserve, release: compensation('reserve'), redo: compensation('release') })
// @ts-expect-error -- compensated twice
contract('a', { reserve, release: compensation('reserve'), free: compensation('reserve') })
