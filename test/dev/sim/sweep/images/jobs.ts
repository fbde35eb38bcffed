import { workflow } from 'holdfast'
import { z } from 'zod'
import { HAS_BUG } from './bug.ts'

const FIELD = HAS_BUG ? 'widthInPixels' : 'width'

export const publish = workflow({
  name: 'publish',
  input: z.object({ id: z.uuid() }),
  id: ({ id }) => id,
  async run(w, { id }) {
    const size = await w.step('measure', () => ({ [FIELD]: 640 }))
    await w.sleep('embargo', '1h')
    await w.transaction(
      'save',
      async ({ tx }) =>
        void (await tx.query('insert into images values ($1, $2)', [id, size[FIELD] ?? null])),
    )
  },
})
