/**
 * Invalid options and inputs are rejected before anything is written, with the name of the field.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, unchecked } from 'holdfast'
import { referTo } from './driver.ts'
import { database, defaults, media } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const jobs = holdfast.in({ '~schema': 'hf', query: () => assert.fail('a statement was sent') }).jobs
const input = { label: 'a', key: 'k' }

for (const [options, message] of [
  [{ name: 'a b' }, /the name must/],
  [{ name: '@daily' }, /the name must/],
  [{ name: 'workflow:a' }, /reserved/],
  [{ input: { safeParse() {} } }, /Zod older than 3.24/],
  [{ retry: 3 }, /retry must/],
  [{ retry: Temporal.Duration.from('PT5S') }, /expected an object with options/],
  [{ retention: Temporal.Duration.from('P1M') }, /retention: .*months or years/],
  [{ retry: ['1s', 'soon'] }, /retry\[1\]/],
  [{ retry: { maxAttempts: 0 } }, /maxAttempts/],
  [{ retry: { maxDelay: 5 } }, /maxDelay/],
  [{ retry: { maxDuration: '-1s' } }, /maxDuration/],
  [{ retry: { tries: 1 } }, /tries/],
  [{ concurrency: null }, /concurrency/],
  [{ concurrency: { perInstance: 1_001 } }, /concurrency.perInstance/],
  [{ concurrency: { maxPerKey: 1.5 } }, /concurrency: maxPerKey/],
  [{ rate: 0 }, /rate/],
  [{ rate: { max: 1 } }, /rate.per/],
  [{ rate: { per: '1s' } }, /rate needs `max`/],
  [{ breaker: null }, /breaker/],
  [{ breaker: { failures: 0, cooldown: '1s' } }, /breaker.failures/],
  [{ breaker: { failures: 1 } }, /breaker.cooldown/],
  [{ timeout: 5 }, /timeout/],
  [{ key: 'id' }, /key must/],
  [{ onFailed: true }, /onFailed/],
  [{ onDuplicate: 'merge' }, /onDuplicate/],
  [{ ordered: true }, /`ordered` needs a `key`/],
  [{ ordered: 'key' }, /true or false/],
  [{ batch: 100 }, /has the function `run`/],
  [{ batch: { maxSize: 10 } }, /has the function `run`/],
  [{ batch: { run() {} } }, /both `run` and `batch.run`/],
  [{ run: undefined, batch: { run() {}, maxSize: 1_001 } }, /batch.maxSize/],
  [{ run: undefined, batch: { run() {}, maxWait: 'soon' } }, /batch.maxWait/],
  [{ run: undefined, batch: { run() {}, size: 1 } }, /size/],
  [{ run: undefined, batch: { run() {} }, checkpoint: unchecked() }, /checkpoint/],
  [{ run: undefined, batch: { run() {} }, retry: { maxAttempts: 1 } }, /maxAttempts: 1/],
  [{ run: undefined, batch: { run() {} }, concurrency: 2 }, /counts jobs.*write 200/],
] as const)
  test(`a declaration with ${JSON.stringify(options)} is rejected`, () => {
    assert.throws(() => job(media, database, { ...defaults, run() {}, ...options } as never), {
      code: 'HF_DECLARATION_INVALID',
      message,
    })
  })

for (const [entry, message] of [
  [{ input: { ...input, label: 1 } }, /label/],
  [{ input: { ...input, key: '' } }, /the key of/],
  [{ priority: 101 }, /priority/],
  [{ priority: '1' }, /priority/],
  [{ uniqueKey: '' }, /uniqueKey/],
  [{ uniqueKey: 7 }, /uniqueKey/],
  [{ delay: '500' }, /delay/],
  [{ delay: '400000d' }, /delay/],
  [{ delay: NaN }, /delay/],
  [{ delay: Date.now() + 500 }, /looks like a timestamp/],
  [{ runAt: 1 }, /runAt/],
] as const)
  test(`a batch with ${JSON.stringify(entry)} is rejected`, async () => {
    await assert.rejects(jobs.enqueueMany(referTo(), [{ input }, { input, ...entry } as never]), {
      name: 'HoldfastError',
      message,
    })
  })

for (const [hasKey, key, rate, message] of [
  [false, 'k', null, /rate.maxPerKey/],
  [true, '', null, /key must/],
  [true, 'k', undefined, /the rate must/],
  [true, 'k', { max: 0, per: '1s' }, /max must/],
  [true, 'k', { max: 1 }, /\bper\b/],
  [true, 'k', { max: 1, per: '1s', burst: 2 }, /burst/],
] as const)
  test(`setRate with ${JSON.stringify({ hasKey, key, rate })} is rejected`, async () => {
    await assert.rejects(jobs.setRate(referTo('main', hasKey), key, rate as never), {
      code: 'HF_JOB_INVALID',
      message,
    })
  })
