/**
 * A job that has had an inconclusive attempt may have taken effect.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type AttemptEnding, job, type JobContext } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

type Context = Pick<
  JobContext<never, unknown, unknown, unknown, number>,
  'fail' | 'retryAfter' | 'saveCheckpoint'
>
type Step = (context: Context) => AttemptEnding | Promise<AttemptEnding>

const lose = (): never => assert.fail('The provider responded with 504.')

/** What each attempt does. Later ones succeed. */
let script: readonly Step[] = []
let starts = 0
let wasUnknown: boolean | undefined

const options = {
  retry: ['1m', '1m'],
  checkpoint: z.int(),
  run: (context: Context) => script[(starts += 1) - 1]?.(context),
  onFailed: (failed: { isOutcomeUnknown: boolean }) => void (wasUnknown = failed.isOutcomeUnknown),
} as const
const charge = job({ ...options, name: 'charge' })
const patient = job({ ...options, name: 'patient', keyRetention: '7d' })

const errors = [charge, patient].map(({ name }) => ({ operation: `worker#${name}`, error: /./ }))
const app = await startTestSystem({ jobs: [charge, patient] }, { allow: { errors } })
after(() => app.stop())

async function start(given: readonly Step[], declared = charge): Promise<string> {
  await app.reset()
  script = given
  starts = 0
  wasUnknown = undefined
  const { id } = await app.jobs.enqueue(declared)
  await app.advance('2s')
  return id
}

const statusOf = async (id: string, declared = charge) => (await app.jobs.get(declared, id))?.status

for (const [subject, given, expected] of [
  ['an error', [lose, lose, lose], true],
  ['`fail`', [({ fail }) => fail('declined')], false],
  ['`fail` with a caught error', [({ fail }) => fail(new Error('reset'))], true],
  ['`fail` after an error', [lose, ({ fail }) => fail('401')], true],
  [
    '`fail` after an error and a new checkpoint',
    [lose, ({ fail, saveCheckpoint }) => saveCheckpoint(1).then(() => fail('401'))],
    true,
  ],
  ['a final `fail` after an error', [lose, ({ fail }) => fail('declined', { final: true })], false],
] satisfies [string, Step[], boolean][])
  test(`\`onFailed\` and the snapshot show whether the outcome is unknown after ${subject}`, async () => {
    const id = await start(given)

    await app.advance('3m')

    assert.deepEqual(
      [wasUnknown, (await app.jobs.get(charge, id))?.isOutcomeUnknown],
      [expected, expected],
    )
  })

test('a retry of a failed job has the risk `duplicate` once its key may have expired', async () => {
  const id = await start([lose, lose, lose])
  await app.advance('25h')

  const { reasons } = await app.jobs.retry(charge, id, { allow: ['handled'] })
  assert.match(reasons[0]?.reason ?? '', /--allow duplicate/)

  await app.jobs.retry(charge, id, { allow: ['handled', 'duplicate'] })
  await app.settle()
  assert.equal(await statusOf(id), 'completed')
})

const wait: Step = ({ retryAfter }) => retryAfter('25h')
const poll: Step = ({ retryAfter }) => retryAfter('1s')

for (const [subject, given, declared, expected] of [
  ['an error', [lose, wait], charge, 'parked'],
  [
    'an error and a full history',
    [poll, poll, poll, lose, ...Array<Step>(9).fill(poll), wait],
    charge,
    'parked',
  ],
  ['no error', [wait], charge, 'completed'],
  ['an error, with a longer `keyRetention`', [lose, wait], patient, 'completed'],
] satisfies [string, Step[], typeof charge, string][])
  test(`a job that waits for a day after ${subject} is ${expected}`, async () => {
    const id = await start(given, declared)

    await app.advance('26h')

    assert.equal(await statusOf(id, declared), expected)
    assert.equal(starts, given.length + Number(expected === 'completed'))
  })

const saveAndWait: Step = ({ saveCheckpoint, retryAfter }) =>
  saveCheckpoint(starts).then(() => retryAfter('13h'))

test('a job that saves new checkpoints goes on for more than a day after an error', async () => {
  const id = await start([lose, saveAndWait, saveAndWait])

  await app.advance('27h')

  assert.equal(await statusOf(id), 'completed')
})

test('a cancellation parks a job that may have taken effect, unless it is forced', async () => {
  const id = await start([lose])

  assert.equal(await app.jobs.cancel(charge, id), 'too-late')
  await app.advance('3m')
  assert.deepEqual([await statusOf(id), starts], ['parked', 1])

  assert.equal(await app.jobs.cancel(charge, id, { force: true }), 'canceled')
  assert.partialDeepStrictEqual(await app.jobs.get(charge, id), {
    status: 'canceled',
    isOutcomeUnknown: true,
  })
})

test('a job that has only asked to wait can be canceled', async () => {
  const id = await start([wait])

  assert.equal(await app.jobs.cancel(charge, id), 'canceled')
})
