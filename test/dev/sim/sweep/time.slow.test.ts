/** A late event and a clock that jumps back each find code that trusts the time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { catalog, createPrices } from './prices/system.ts'
import { sweepSome } from './sweep-some.ts'

const repriceTwice: Flow = async (app) => {
  for (const cents of [100, 200]) await app.client(catalog).reprice({ cents })
}
const scenario = { flows: { repriceTwice } }

for (const [bug, disturbance] of [
  ['ignores-late-events', /request 1\).* is late/],
  ['orders-by-clock', /clock jumps back/],
] as const) {
  test(`the bug ${bug} is found by ${disturbance}, and the correct system passes`, async () => {
    const broken = await sweepSome({ system: createPrices(bug), scenario }, disturbance)
    const correct = await sweepSome({ system: createPrices(), scenario }, disturbance)

    assert.match(broken.findings[0]?.disturbance ?? 'no finding', disturbance)
    assert.match(broken.findings[0]?.detail ?? '', /price differ/)
    assert.deepEqual([correct.findings, correct.disturbances.fault.run], [[], 1])
  })
}
