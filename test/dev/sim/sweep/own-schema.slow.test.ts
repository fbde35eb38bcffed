/** With another search path, Holdfast's own tables are in another schema too. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepSome } from './sweep-some.ts'

const flow: Flow = (app) =>
  app.fetch('/credits', { method: 'POST', headers: { 'idempotency-key': 'k1' } })

function sweepCrashes({ hasBug }: { readonly hasBug: boolean }) {
  const wallet = {
    entry: new URL('own-schema/server.ts', import.meta.url),
    schema: new URL('own-schema/schema.sql', import.meta.url),
    env: { HAS_BUG: String(hasBug) },
  }
  return sweepSome({ scenario: { programs: { wallet }, flows: { flow } } }, /crashes/)
}

test("only the application's commits are disturbed, and each job that has not run is reported", async () => {
  const { findings, unjudged, unchecked, disturbances } = await sweepCrashes({ hasBug: false })

  assert.deepEqual([findings, unjudged, disturbances.fault.run], [[], {}, 2])
  assert.equal(unchecked.join().match(/other\d+/g)?.length, 39)
})

test('a write that a delayed job repeats is found', async () => {
  const { findings } = await sweepCrashes({ hasBug: true })

  assert.match(findings[0]?.detail ?? '', /wallets differ/)
})
