import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { contract } from '../../../calls/model/contract.ts'
import { event } from '../../../core/model/event.ts'
import { sql } from '../../../core/model/executor.ts'
import { projection } from './projection.ts'
import { service } from '../../../services/model/service.ts'
import { stream } from './stream.ts'

const bank = contract('bank', { opened: event({ payload: z.string(), orderingKey: (id) => id }) })
const account = stream('account', { events: [bank.opened], initial: () => 0, evolve: () => 0 })
const valid = { streams: [account], tables: ['opened'], apply: () => {} }
const database = sql({ migrations: new URL('file:///nowhere/') })

test('a projection rejects invalid options', () => {
  const cases: readonly (readonly [object, RegExp])[] = [
    [{ streams: [] }, /streams must list/],
    [{ tables: ['a; drop table b'] }, /tables must list/],
    [{ tables: 'opened' }, /tables must list/],
    [{ version: 0 }, /version must be/],
    [{ batchSize: 10_001 }, /batchSize must be/],
    [{ mode: 'sync' }, /mode is 'sync'/],
    [{ onError: 'skip' }, /onError is 'skip'/],
    [{ onError: 'park-stream', mode: 'inline' }, /needs mode: 'async'/],
    [{ table: 'opened' }, /unknown option 'table'/],
  ]

  for (const [options, message] of cases)
    assert.throws(() => projection('opened', { ...valid, ...options }), { message })
})

test('a service rejects projections that share a table or a version, or read an unlisted stream', () => {
  const first = projection('opened', valid)
  const declare = (second: typeof first, streams = [account]) =>
    service(bank, database, { handlers: {}, streams, projections: [first, second] })

  assert.throws(() => declare(projection('opened', { ...valid, version: 2 })), /both write/)
  assert.throws(() => declare(first), /declared twice/)
  assert.throws(() => declare(first, []), /not in the service's `streams`/)
})
