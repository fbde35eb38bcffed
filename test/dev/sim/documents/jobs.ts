import { job } from 'holdfast'
import { z } from 'zod'

export const index = job({
  name: 'index',
  input: z.string(),
  run: ({ input, complete }) =>
    complete(
      async ({ tx }) =>
        void (await tx.query('update documents set is_indexed = true where id = $1', [input])),
    ),
})
