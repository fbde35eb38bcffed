/** The declarations of `commands-without-code.pg.test.ts`. */
import { job, schedule, workflow } from 'holdfast'
import { z } from 'zod'

export const mail = job({ name: 'mail', input: z.object({ to: z.string() }), run() {} })

export const trial = workflow({
  name: 'trial',
  input: z.string(),
  id: (id) => id,
  run: (w) => w.sleep('wait', '1d'),
})

export const digest = schedule({ name: 'digest', cron: '0 0 29 2 *', run() {} })
