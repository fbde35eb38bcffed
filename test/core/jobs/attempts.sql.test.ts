import assert from 'node:assert/strict'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import { engines } from '../../support/databases.ts'
import { database, defaults, Gate, JobRig, log, media } from './rig.ts'

for (const engine of engines) {
  suite(`attempts of jobs on ${engine.name}`, () => {
    test('a retry resumes from the checkpoint with the same key, and completes with its writes', async () => {
      const keys = new Set<string>()
      const encode = job(media, database, {
        ...defaults,
        checkpoint: z.int(),
        result: z.object({ at: z.date(), by: z.string().optional() }),
        async run({
          checkpoint = 0,
          attempt,
          transaction,
          complete,
          progress,
          idempotencyKey,
          principal,
        }) {
          keys.add(idempotencyKey)
          for (let part = checkpoint; part < 3; part += 1) {
            await transaction(async ({ tx, saveCheckpoint }) => {
              await log(tx, `part ${part}`)
              await saveCheckpoint(part + 1)
              if (part === 1 && attempt === 1) throw new Error('disk full')
            })
            progress({ done: part + 1, total: 3 })
          }
          return complete(async ({ tx }) => {
            await log(tx, 'done')
            if (attempt === 2) throw new Error('disk full')
            return { at: new Date(5), by: principal?.tenant }
          })
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      const found = await rig.until(
        encode,
        await rig.enqueue(encode, '', 'acme'),
        'completed',
        'acme',
      )
      assert.deepEqual(await rig.lines(), ['part 0', 'part 1', 'part 2', 'done'])
      assert.partialDeepStrictEqual(found, {
        failures: 2,
        enqueuedBy: 'ada',
        progress: { done: 3, total: 3 },
        result: { at: new Date(5), by: 'acme' },
      })
      assert.equal(keys.size, 1)
    })

    test('`fail`, and a `complete` that is not returned, fail the job at once', async () => {
      const encode = job(media, database, {
        ...defaults,
        run({ input, fail, complete }) {
          if (input === 'fail') return fail('no such file')
          if (input === 'forget') complete(({ tx }) => log(tx, 'lost'))
          return undefined
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      for (const [input, error] of [
        ['fail', /^no such file$/],
        ['forget', /return complete/],
      ] as const) {
        const found = await rig.until(encode, await rig.enqueue(encode, input), 'failed')
        assert.match(found.error ?? '', error)
        assert.equal(found.failures, 1, input)
      }
    })

    for (const [name, change] of [
      ['another attempt has the job', `owner = 'other'`],
      ['the job was canceled', 'is_canceled = true'],
      ['a failover has lost its last transaction', 'commits = 0'],
    ]) {
      test(`an attempt commits nothing after ${name}`, async () => {
        const errors: unknown[] = []
        const encode = job(media, database, {
          ...defaults,
          async run({ transaction }): Promise<void> {
            if (errors.length > 0) return
            await transaction(({ tx }) => log(tx, 'before'))
            await rig.db.query(`update hf.job set ${change}`)
            errors.push(
              await transaction(({ tx }) => log(tx, 'after')).catch((error: unknown) => error),
            )
          },
        })
        await using rig: JobRig = await JobRig.open(engine, { jobs: [encode] })
        await rig.enqueue(encode, '')
        await rig.time.advanceUntil(() => errors.length > 0)
        assert.partialDeepStrictEqual({ ...Object(errors[0]) }, { code: 'HF_JOB_INTERRUPTED' })
        assert.deepEqual(await rig.lines(), ['before'])
      })
    }

    test('a canceled job counts as running until its function returns, and does not complete', async () => {
      using gate = new Gate()
      const encode = job(media, database, {
        ...defaults,
        async run({ signal, complete, progress }) {
          progress({ done: 1 })
          await once(signal, 'abort')
          await gate.pass()
          return complete(({ tx }) => log(tx, 'done'))
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      const id = await rig.enqueue(encode, '')
      await rig.time.advanceUntil(
        async () => (await rig.outside().get(encode, id))?.progress?.done === 1,
      )
      assert.equal(await rig.handle(({ jobs }) => jobs.cancel(encode, id)), 'canceled')
      await rig.time.advanceThrough(gate.reached)
      await rig.until(encode, id, 'running')
      gate.open()
      await rig.until(encode, id, 'canceled')
      assert.deepEqual(await rig.lines(), [])
    })
  })
}
