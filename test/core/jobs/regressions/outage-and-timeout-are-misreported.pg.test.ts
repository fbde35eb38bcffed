/** A lease that an outage had ended was blamed on the event loop, and an ignored timeout was logged 30 seconds late. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from 'holdfast'
import { hang, openRigs, untilAborted } from '../../../conformance/attempts/rig.ts'

const startRig = await openRigs()

for (const kind of ['job', 'step'] as const) {
  test(`the reports blame the database if an outage ends the lease of a ${kind}`, async () => {
    const sent = Promise.withResolvers<void>()
    await using rig = await startRig(kind, { run: () => sent.promise, retry: { maxAttempts: 1 } })
    const owner = rig.worker.process
    await rig.addWorker()
    const other = rig.worker.process

    owner.outage = other.outage = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'it is down' })
    await rig.time.advance(2_000, 8)
    other.outage = undefined
    await rig.time.advance(2_000, 6)
    owner.outage = undefined
    sent.resolve()
    await rig.time.advance(2_000, 3)

    for (const change of ['crashed', 'lease-lost']) {
      const report = rig.telemetry.find((each) => 'change' in each && each.change === change)
      assert.match(JSON.stringify(report), /the database was unavailable/)
      assert.doesNotMatch(JSON.stringify(report), /event loop|`lease`/)
    }
  })

  test(`a ${kind} that ignores its timeout is logged a second later`, async () => {
    await using rig = await startRig(kind, { run: hang })
    await rig.wait(10)
    assert.equal(rig.warnings.length, 0)

    await rig.wait(1)

    const [{ message, fields, traceId } = assert.fail(), ...others] = rig.warnings
    assert.match(message, /'main' is still running after its `timeout` of 10000 ms/)
    assert.ok(traceId !== undefined && typeof fields?.['id'] === 'string')
    assert.deepEqual(others, [])
  })

  test(`a ${kind} that obeys its timeout is reported only as a failure`, async () => {
    await using rig = await startRig(kind, { run: untilAborted })
    await rig.wait(12)
    assert.deepEqual([rig.warnings, rig.errors.length], [[], 1])
  })
}
