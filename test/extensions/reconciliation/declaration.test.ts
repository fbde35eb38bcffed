/**
 * Tests what a service may declare as the source of its records.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event } from 'holdfast'
import { contract, service } from 'holdfast/services'
import { projection, stream } from 'holdfast/event-sourcing'
import { recordsQuery, selectRecords } from 'holdfast/reconciliation'
import { z } from 'zod'
import { noDatabase } from '../../support/manual-services.ts'

const loans = contract('loans', {
  records: recordsQuery(),
  lent: event({ payload: z.object({ id: z.string() }), orderingKey: ({ id }) => id }),
})
const loan = stream('loan', {
  events: [loans.lent],
  initial: () => 0,
  evolve: (count) => count + 1,
})

const declare = (statement: Parameters<typeof selectRecords>[0]) =>
  service(loans, noDatabase, {
    streams: [loan],
    projections: [projection('list', { streams: [loan], tables: ['app.loan_v1'], apply() {} })],
    handlers: { records: selectRecords(statement) },
  })

test('records come from a projection only after its version has been chosen', () => {
  assert.throws(() => declare('select key, value from LOAN_V1'), /projections\.version\('list'\)/)

  declare('select key, value from loan_v10')
  declare(async ({ projections }) => `select * from loan_v${await projections.version('list')}`)
})
