/** The sweep reports wrong outcomes that leave no error behind, and does not report harmless differences. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import type { Flow, SweepResult } from 'holdfast-dev/sim'
import { isFull } from '../../../support/level.ts'
import { sweepSome } from './sweep-some.ts'

const createVendor = () => ({ fetch: () => Response.json({ id: 'cs_1' }) })
const inn = {
  programs: {
    inn: {
      entry: new URL('inn/server.ts', import.meta.url),
      previousEntry: new URL('inn/previous.ts', import.meta.url),
      schema: new URL('inn/schema.sql', import.meta.url),
    },
  },
  vendors: { 'portal.example': createVendor, 'pay.example': createVendor },
}

const run = (flow: Flow, wanted: RegExp) =>
  sweepSome({ scenario: { ...inn, flows: { flow } } }, wanted)
const detailOf = ({ findings }: SweepResult): string => findings[0]?.detail ?? 'no finding'

const reprice: Flow = async (app) => {
  for (const price of [1, 2]) await app.fetch('/price', { method: 'PUT', json: { price } })
}

const book =
  ({ locks } = { locks: false }): Flow =>
  async (app) => {
    for (const id of ['ada', 'bob'])
      await app.fetch('/stays', { method: 'POST', json: { id, locks } })
    await app.fetch('/paid', { method: 'POST', json: { checkout: 'cs_1' } })
  }

const BEFORE_INSERT = /2\) arrives while POST .* before `insert/

test('a row that names a failed run is reported, but an unused checkout session is not', async () => {
  assert.match(detailOf(await run(book(), /'greet' of book fails/)), /its write to inn.rooms/)
})

test('a race that PGlite cannot produce is not counted as checked', async () => {
  const { unchecked } = await run(book({ locks: true }), BEFORE_INSERT)
  assert.match(unchecked.join(), /PGlite cannot overlap/)
})

test('a deploy meets the jobs that the previous release has just enqueued', async () => {
  assert.match(detailOf(await run(reprice, /2\), .* takes over its work/)), /portal.example differ/)
})

test('a deadline that is extended twice is reported', async () => {
  const result = await run((app) => app.jobs.enqueue(job({ name: 'renew' }), {}), /crashes/)
  assert.match(detailOf(result), /inn.rooms.listed_until/)
})

test('a second access token is no effect, but a retry must not change an ID under the same key', async () => {
  const result = await run((app) => app.jobs.enqueue(job({ name: 'invite' }), {}), /crashes/)
  assert.match(detailOf(result), /two different calls have the idempotency key/)
})

test('the work of an earlier request must not overwrite the status of a later one', async () => {
  const result = await run(async (app) => {
    for (const status of ['dirty', 'clean']) await app.jobs.enqueue(job({ name: 'mark' }), status)
  }, /arrives while the work/)
  assert.match(detailOf(result), /inn.rooms differ/)
})

// A race takes many runs to judge, so a push has only the one above.
if (isFull) {
  test('the rows and the vendor must agree on one serial order', async () => {
    assert.match(detailOf(await run(reprice, /2\) arrives .* the call/)), /every serial order/)
  })

  test("a request races with the work that has disclosed its ID, even if it is not the flow's next", async () => {
    assert.match(
      detailOf(await run(book(), /paid .* work of .* before `update stays/)),
      /inn.stays/,
    )
  })

  test('PGlite overlaps the transactions of idempotent routes', async () => {
    assert.match(detailOf(await run(book(), BEFORE_INSERT)), /inn.stays/)
  })
}
