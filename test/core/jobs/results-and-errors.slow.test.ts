/**
 * A job whose function returns something unusable fails at once, because a retry would repeat its effects.
 * Any value that it throws can be recorded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import {
  database,
  defaults,
  log,
  mail,
  type SimulatedJobs,
  simulateJobs,
  sleep,
} from './simulated-rig.ts'

const INVALID = { allowed: /_INVALID|nothing runs/ }

for (const [problem, value, schema] of [
  ['has a Map', new Map(), z.any()],
  ['is too large', 'x'.repeat(2 ** 20), z.string()],
  ['does not match its schema', 7, z.string()],
] as const)
  test(`a result that ${problem} fails its job at once, also from complete`, async () => {
    let runs = 0
    // The types reject most of these results, unless they come from an untyped SDK.
    const result = value as never
    const send = job(mail, database, {
      ...defaults,
      result: schema,
      run({ input, complete }) {
        runs += 1
        return input === 0 ? result : complete(({ tx }) => log(tx, 'lost').then(() => result))
      },
      onFailed: ({ tx, input }) => log(tx, input),
    })
    const script = async (rig: SimulatedJobs): Promise<void> => {
      await rig.enqueue([0, 1])
      await sleep(3_000)
      assert.deepEqual(
        [runs, await rig.count(`status = 'failed' and error like '%result%'`)],
        [2, 2],
      )
      assert.deepEqual(await rig.lines(), ['0', '1'])
    }
    await simulateJobs(send, script, INVALID)
  })

test('a job that returns its work as a function is recorded neither as completed nor as failed', async () => {
  const send = job(mail, database, { ...defaults, run: () => sleep })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([0])
      await sleep(3_000)
      assert.equal(await rig.count(`status = 'parked' and error like '%nothing runs%'`), 1)
    },
    INVALID,
  )
})

test('an invalid option of complete fails its job at once', async () => {
  const send = job(mail, database, {
    ...defaults,
    run: ({ complete }) => complete(() => {}, { timeout: '2m' }),
  })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([0])
      await sleep(3_000)
      assert.equal(
        await rig.count(`status = 'failed' and failures = 1 and error like '%60 seconds%'`),
        1,
      )
    },
    INVALID,
  )
})

const withFields = (fields: object): Error => Object.assign(new Error('replaced'), fields)

const THROWN: readonly (readonly [thrown: unknown, stored: string])[] = [
  [withFields({ message: undefined }), 'Error: [the message is not text]'],
  [withFields({ message: { code: 'bad' } }), 'Error: [the message is not text]'],
  [withFields({ message: '', code: 'ECONNREFUSED' }), 'Error:  (ECONNREFUSED)'],
  [withFields({ name: Symbol('name') }), 'an error that cannot be read'],
  [{ status: 429, message: 'quota' }, 'quota'],
  ['token=abc', 'token=[redacted]'],
  [undefined, 'a value of type undefined'],
]

test('whatever a job throws fails its attempt, and reaches onFailed', async () => {
  const send = job(mail, database, {
    ...defaults,
    retry: ['1ms'],
    run: ({ input }) => Promise.reject(THROWN[input]?.[0]),
    onFailed: ({ tx, input, error }) => log(tx, `${input} ${error}`),
  })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([...THROWN.keys()])
      await sleep(5_000)
      assert.deepEqual(
        await rig.lines(),
        THROWN.map(([, stored], index) => `${index} ${stored}`),
      )
    },
    { allowed: /^/ },
  )
})
