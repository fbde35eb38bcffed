/** The recorded work of a library worker. Its names, steps and effects must stay as they are. */
import { job, quota, workflow } from 'holdfast'
import { z } from 'zod'
import { failIfRecording, hangIfRecording, Payload, send, stage, write } from '../effects.ts'

/** Is recorded while it is delayed, waits for a retry, has failed and has completed. */
export const mail = job({
  name: 'mail',
  input: Payload,
  result: Payload,
  retry: ['1h'],
  async run({ input, idempotencyKey, complete, fail }) {
    await send(`mail ${input.id}: sent`, idempotencyKey)
    if (input.id === 'failed' && stage.isRecording) return fail('The address is invalid.')
    if (input.id === 'retrying') failIfRecording()
    return complete(({ tx }) => {
      write(tx, `mail ${input.id}: completed`, input)
      return input
    })
  },
})

/** One is running at the crash, and one waits for its slot. */
export const encode = job({
  name: 'encode',
  input: z.any(),
  checkpoint: z.any(),
  concurrency: { max: 1 },
  async run({ input, checkpoint, idempotencyKey, transaction, complete }) {
    if (checkpoint === undefined) {
      await transaction(({ tx, saveCheckpoint }) => {
        write(tx, `encode ${input.id}: prepared`)
        return saveCheckpoint(input)
      })
    }
    await send(`encode ${input.id}: sent`, idempotencyKey)
    await hangIfRecording()
    return complete(({ tx }) => write(tx, `encode ${input.id}: completed`, input, checkpoint))
  },
})

/** Has an hourly schedule, which it ends. Its slot, and therefore its key, depend on today's date. */
export const digest = job({
  name: 'digest',
  input: Payload.extend({ cents: z.coerce.bigint() }),
  retry: ['1h'],
  run: ({ input, complete }) =>
    complete(async ({ tx, jobs }): Promise<void> => {
      failIfRecording()
      write(tx, 'digest: completed', input)
      await jobs.unschedule(digest, input.id)
    }),
})

/** Is recorded while it sleeps, with an event that it has not taken yet. */
export const trial = workflow({
  name: 'trial',
  input: Payload,
  id: ({ id }) => id,
  events: { noted: Payload },
  async run(w, input) {
    const opened = await w.step('open', async ({ idempotencyKey }) => {
      await send(`trial ${input.id}: opened`, idempotencyKey)
      return { ...input, cents: 2n ** 64n, list: [undefined, NaN] }
    })
    await w.sleep('pause', '1h')
    const note = await w.wait('note', 'noted', { timeout: '30d' })
    await w.step('close', (step) => send(`trial ${input.id}: closed`, step.idempotencyKey))
    await w.transaction('end', ({ tx }) => {
      write(tx, `trial ${input.id}: input`, input)
      write(tx, `trial ${input.id}: step result`, opened)
      write(tx, `trial ${input.id}: event`, note?.payload)
    })
  },
})

/** Is recorded while it waits for its event, as a child of `onboarding`. */
export const approval = workflow({
  name: 'approval',
  input: Payload,
  id: ({ id }) => id,
  events: { approved: z.string() },
  async run(w, input) {
    const event = await w.wait('decision', 'approved', { timeout: '30d' })
    await w.step('notify', (step) => send('approval: notified', step.idempotencyKey))
    return { ...input, by: event?.payload }
  },
})

/** Has a child that has ended, one that waits and one that has not started. */
export const onboarding = workflow({
  name: 'onboarding',
  input: Payload,
  id: ({ id }) => id,
  async run(w, input) {
    const greeted = await w.child('greet', mail, { ...input, id: 'first child' })
    const approved = await w.child('approve', approval, input)
    await w.child('confirm', mail, { ...input, id: 'last child' })
    await w.transaction('end', ({ tx }) => write(tx, 'onboarding: ended', greeted, approved))
  },
})

/** Is recorded with the car released, the hotel's release failing, and the flight still reserved. */
export const booking = workflow({
  name: 'booking',
  input: Payload,
  id: ({ id }) => id,
  retry: ['1h'],
  async run(w, input) {
    for (const item of ['flight', 'hotel', 'car']) {
      await w.step(
        item,
        async ({ idempotencyKey }) => {
          await send(`booking ${item}: reserved`, idempotencyKey)
          return input
        },
        {
          async compensate({ idempotencyKey, stepKey, output }) {
            await send(`booking ${item}: released`, idempotencyKey, stepKey, output)
            if (item === 'hotel') failIfRecording()
          },
        },
      )
    }
    w.abort('declined')
  },
  onCompensated: ({ tx }) => write(tx, 'booking: compensated'),
})

const model = quota({ name: 'model', max: 10, maxPerKey: 1, per: '1h' })

/** Is recorded while its second step waits for the quota, which the first one has used up. */
export const essay = workflow({
  name: 'essay',
  input: Payload,
  id: ({ id }) => id,
  async run(w, input) {
    for (const part of ['draft', 'review'])
      await w.step(part, (step) => send(`essay: ${part}`, step.idempotencyKey), { rate: model })
    await w.transaction('end', ({ tx }) => write(tx, 'essay: ended', input))
  },
})
