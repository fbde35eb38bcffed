/** An error whose `message` was not text could not be recorded, so its job ran again whenever the lease expired. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { database, defaults, log, mail, simulateJobs, sleep } from '../simulated-rig.ts'

const withFields = (fields: object): Error => Object.assign(new Error('replaced'), fields)

const CASES: readonly (readonly [thrown: unknown, stored: string])[] = [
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
    run: ({ input }) => Promise.reject(CASES[input]?.[0]),
    onFailed: ({ tx, input, error }) => log(tx, `${input} ${error}`),
  })
  await simulateJobs(
    send,
    async (rig) => {
      await rig.enqueue([...CASES.keys()])
      await sleep(5_000)
      assert.deepEqual(
        await rig.lines(),
        CASES.map(([, stored], index) => `${index} ${stored}`),
      )
    },
    { allowed: /^/ },
  )
})
