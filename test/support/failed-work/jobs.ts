/** Work that fails, and a run that is only rejected. */
import { event, events, job, subscribe, workflow } from 'holdfast'
import { z } from 'zod'

const options = { input: z.string(), retry: ['1ms'] } as const

function explode(message: string): never {
  throw new Error(message)
}

export const letter = job({
  ...options,
  name: 'letter',
  run: ({ attempt }) => void (attempt <= 2 && explode('The account is locked.')),
})

export const digest = job({
  ...options,
  name: 'digest',
  run: ({ fail }) => fail('The mailbox is full.'),
})

export const payout = workflow({
  ...options,
  name: 'payout',
  id: (id) => id,
  async run(w) {
    await w.step('reserve', () => {}, { compensate() {} })
    await w.step('pay', () => explode('The bank is closed.'), { compensate: false })
  },
})

export const claims = events('claims', { filed: event({ payload: z.string() }) })

export const archive = subscribe(claims.filed, () => explode('The archive is full.'), {
  subscriber: 'archive',
  retry: [],
})

export const notify = subscribe(claims.filed, () => explode('The phone is off.'), {
  subscriber: 'notify',
  retry: ['1h'],
})

export const review = workflow({
  ...options,
  name: 'review',
  id: (id) => id,
  run: async (w) => w.abort('declined'),
})
