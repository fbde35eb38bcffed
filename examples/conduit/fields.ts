/**
 * The schemas that several contracts share.
 */
import { z } from 'zod'

export const PAGE_SIZE_MAX = 100

/** The signed-in user. It has no name, because a user can change that. */
export const Principal = z.object({ id: z.uuid() })

/** RealWorld pages its lists of articles by offset. */
export const Paging = z.object({
  limit: z.int().min(1).max(PAGE_SIZE_MAX).default(20),
  offset: z.int().min(0).max(10_000).default(0),
})

/** Text that is not blank. */
export function text(charsMax: number): z.ZodString {
  return z
    .string()
    .regex(/\S/, { error: "can't be blank", abort: true })
    .max(charsMax, 'is too long')
}
