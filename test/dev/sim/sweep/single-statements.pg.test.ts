/** A check and a write are not atomic just because they are one statement. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { engines, pglite } from '../../../support/databases.ts'
import { isFull } from '../../../support/level.ts'
import { sweepSome } from './sweep-some.ts'

const database = engines.includes(pglite) ? 'pglite' : 'postgres'
const programs = {
  cafe: {
    entry: new URL('seats/server.ts', import.meta.url),
    schema: new URL('seats/schema.sql', import.meta.url),
  },
}

function sweepTwoGuests(statements: readonly string[], wanted = /2\) arrives/) {
  const flow: Flow = async (app) => {
    for (const name of ['ada', 'bob'])
      await app.fetch(`/guests/${name}`, { method: 'PUT', json: { statements } })
  }
  return sweepSome({ scenario: { database, programs, flows: { flow } } }, wanted)
}

const TAKE_IF_FREE = 'insert into seats select $1::text where not exists (select from seats)'

const CHECKS = {
  'a subquery': [TAKE_IF_FREE],
  ...(isFull && {
    'a subquery in a transaction': ['begin', TAKE_IF_FREE, 'commit'],
    'a function': ['select take_seat($1)'],
    'a trigger': ['insert into tables values ($1)'],
  }),
}

for (const [place, statements] of Object.entries(CHECKS)) {
  test(`two guests both pass the check of ${place}`, async () => {
    const { findings } = await sweepTwoGuests(statements)

    assert.match(findings[0]?.detail ?? '', /differ from those of every serial order/)
  })
}

test('a conditional write that locks its row has no race', async () => {
  const { findings, unjudged, disturbances } = await sweepTwoGuests([
    `with first as (update tips set cents = 1 where cents = 0 returning id)
     insert into seats select $1::text from first`,
  ])

  assert.deepEqual([findings, unjudged, disturbances.race.run], [[], {}, 1])
})

test('a SELECT that calls a writing function is disturbed as a commit', async () => {
  const { findings } = await sweepTwoGuests(['select add_tip()'], /1\), the process crashes/)

  assert.match(findings[0]?.detail ?? '', /cafe.tips differ/)
})

const clearTips: Flow = (app) => app.fetch('/tips', { method: 'DELETE' })

test('a connection must be released after its statement has failed', async () => {
  const careless = await sweepSome(
    { scenario: { database, programs, flows: { clearTips } } },
    /disconnects/,
  )
  const careful = await sweepTwoGuests(['delete from tips'], /1\), the database disconnects/)

  assert.match(careless.findings[0]?.detail ?? '', /not released to its pool/)
  assert.deepEqual([careful.findings, careful.disturbances.fault.run], [[], 1])
})
