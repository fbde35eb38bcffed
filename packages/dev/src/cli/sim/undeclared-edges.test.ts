import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, edge, query, type Service, service, sql, system } from 'holdfast'
import { z } from 'zod'
import { ghostsOf } from './undeclared-edges.ts'

const look = query({ input: z.object({}), output: z.object({}) })
const [orders, payments] = [contract('orders', {}), contract('payments', { look })]
const nothing = sql({
  migrations: new URL('../../../../../examples/bank/migrations/', import.meta.url),
})
const paymentsService = service(payments, nothing, { handle: { look: () => ({}) } })
const alone = service(orders, nothing, { handle: {} })
const arrow = service(orders, nothing, { uses: [edge(payments, { deadline: '1s' })], handle: {} })

function shopOf(ordersService: Service): ReturnType<typeof system> {
  return system('shop', { services: [ordersService, paymentsService] })
}

/** A hunt in which these places were seen. */
function seen(...places: readonly string[]): {
  readonly coverage: readonly {
    readonly place: string
    readonly faults: Readonly<Record<string, number>>
  }[]
} {
  return { coverage: places.map((place) => ({ place, faults: {} })) }
}

test('an arrow that was taken and is declared nowhere is told, and no number is made up', () => {
  const ghosts = ghostsOf({ system: shopOf(alone) }, seen('orders>payments', 'client>orders'))

  assert.deepEqual(
    ghosts.map(({ says }) => says),
    ['orders>payments was taken and is declared nowhere'],
  )
})

test('a declared arrow, an operation, a database and a broker are no ghosts', () => {
  const declared = seen('orders>payments', 'payments.look', 'db:orders', 'broker:orders>payments')

  assert.deepEqual(ghostsOf({ system: shopOf(arrow) }, declared), [])
  assert.deepEqual(ghostsOf({ system: shopOf(alone) }, seen('broker:orders>payments')), [])
})

test('what only the older version of a system declares is no ghost beside it', () => {
  const both = { system: shopOf(alone), older: shopOf(arrow) }

  assert.deepEqual(ghostsOf(both, seen('orders>payments')), [])
})
