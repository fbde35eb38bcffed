/**
 * A release that has renamed the workflow `payout`.
 */
import { workflow } from 'holdfast'
import { z } from 'zod'

export const renamed = workflow({
  name: 'transfer',
  storedName: 'payout',
  input: z.string(),
  id: (id) => id,
  events: { go: z.object({}) },
  run: (w) => w.wait('w', 'go', { timeout: '1d' }),
})
