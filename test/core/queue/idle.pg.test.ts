/**
 * An idle worker is nearly silent, however far away its database is.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { startCountedWorker } from './counted-worker.ts'

for (const latencyMs of [25, 400])
  test(`an idle worker ${latencyMs} ms from its database probes every 4 seconds, and sends little else`, async () => {
    const mail = job({ name: 'mail', run() {} })
    await using rig = await startCountedWorker([mail], { poolSize: 8 })
    const { time } = rig
    const sent: string[] = []
    rig.process.intercept = async (text, send) => {
      sent.push(text)
      await time.sleep(latencyMs)
      return send()
    }
    await time.advanceUntil(() => time.nowMs >= 15_000)
    sent.length = 0

    await time.advanceUntil(() => time.nowMs >= 75_000)

    const probes = sent.filter((text) => text.includes('each(due_at')).length
    assert.ok(probes >= 13 && sent.length <= 24, `${probes} probes in ${sent.length} round trips`)
    const stale = `select count(*) from hf.job_process where seen_at < now() - interval '15 seconds'`
    rig.process.intercept = undefined
    assert.equal(await rig.selectNumber(stale), 0)
  })
