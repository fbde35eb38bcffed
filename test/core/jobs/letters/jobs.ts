/** Work whose first attempt fails with the cause, and whose second fails with the consequence. */
import { job, workflow } from 'holdfast'
import { z } from 'zod'

function renderAddress({ attempt }: { readonly attempt: number }): void {
  if (attempt > 1) throw new Error('the letter is locked')
  throw new Error('the address was rejected', { cause: new RangeError('no such street') })
}

const options = { input: z.string(), retry: ['10ms'] } as const

export const letter = job({ ...options, name: 'letter', run: renderAddress })

export const mailing = workflow({
  ...options,
  name: 'mailing',
  id: (id) => id,
  run: (w) => w.step('render', renderAddress),
})
