import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, edge, query, type Service, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { findUndeclaredEdgesInSimulation } from './undeclared-edges.ts'

const look = query({ input: z.object({}), output: z.object({}) })
const [orders, payments] = [contract('orders', {}), contract('payments', { look })]
const database = sql({
  migrations: new URL('../../../../../examples/bank/migrations/', import.meta.url),
})
const paymentsService = service(payments, database, { handlers: { look: () => ({}) } })
const withoutEdge = service(orders, database, { handlers: {} })
const withEdge = service(orders, database, {
  uses: [edge(payments, { deadline: '1s' })],
  handlers: {},
})

function createShop(ordersService: Service): ReturnType<typeof system> {
  return system('shop', { services: [ordersService, paymentsService] })
}

/** Returns a simulation result whose coverage lists these targets. */
function resultCovering(...targets: readonly string[]): {
  readonly coverage: readonly {
    readonly target: string
    readonly faults: Readonly<Record<string, number>>
  }[]
} {
  return { coverage: targets.map((target) => ({ target, faults: {} })) }
}

test('an undeclared edge is reported without a request count', () => {
  const findings = findUndeclaredEdgesInSimulation(
    { system: createShop(withoutEdge) },
    resultCovering('orders>payments', 'client>orders'),
  )

  assert.deepEqual(
    findings.map(({ message }) => message),
    ['orders>payments was used but is not declared'],
  )
})

test('declared edges, operations, databases and brokers are not reported', () => {
  const declared = resultCovering(
    'orders>payments',
    'payments.look',
    'db:orders',
    'broker:orders>payments',
  )

  assert.deepEqual(findUndeclaredEdgesInSimulation({ system: createShop(withEdge) }, declared), [])
  assert.deepEqual(
    findUndeclaredEdgesInSimulation(
      { system: createShop(withoutEdge) },
      resultCovering('broker:orders>payments'),
    ),
    [],
  )
})

test('an edge that only the previous version declares is not reported', () => {
  const both = { system: createShop(withoutEdge), previous: createShop(withEdge) }

  assert.deepEqual(findUndeclaredEdgesInSimulation(both, resultCovering('orders>payments')), [])
})
