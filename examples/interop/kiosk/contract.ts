// The Kafka topic that events.go writes.
import { contract, topic } from 'holdfast/services'
import { z } from 'zod'

export const shelves = contract('shelves', {
  restocked: topic('shelves.restocked', {
    payload: z.object({ sku: z.string().regex(/^[\w-]{1,64}$/), count: z.int().min(1).max(1_000) }),
    messageId: 'ce_id',
  }),
})
