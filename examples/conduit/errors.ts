/**
 * RealWorld's error format, which lists messages by subject: `{ "errors": { "email": ["is invalid"] } }`.
 */
import { errorBody, type PublicError } from 'holdfast/http'
import { z } from 'zod'

/** The data of every business error: the field or resource that it is about. */
export const About = z.object({ subject: z.string() })

const Anonymous = z.object({ credential: z.literal('missing') })

const MESSAGES: Readonly<Record<string, string>> = {
  notFound: 'not found',
  forbidden: 'forbidden',
  taken: 'has already been taken',
  invalid: 'invalid',
}

export const errors = errorBody(
  z.object({ errors: z.record(z.string(), z.array(z.string())) }),
  (error) => ({ errors: messagesOf(error) }),
)

function messagesOf({ kind, code, data, detail, issues }: PublicError): Record<string, string[]> {
  if (kind === 'refusal') return { [About.parse(data).subject]: [MESSAGES[code] ?? code] }
  if (code === 'HF_UNAUTHENTICATED')
    return { token: [Anonymous.safeParse(data).success ? 'is missing' : 'is invalid'] }
  if (issues.length === 0) return { request: [detail] }
  const byField = Map.groupBy(issues, ({ path }) => fieldOf(path))
  return Object.fromEntries(
    [...byField].map(([field, group]) => [field, group.map(({ message }) => message)]),
  )
}

/** Removes the envelope and indexes: `article.tagList.0` becomes `tagList`. */
function fieldOf(path: string): string {
  return path.split('.').findLast((part) => /\D/.test(part)) ?? 'request'
}
