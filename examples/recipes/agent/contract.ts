/**
 * The routes of an agent that streams its answers, and acts only with its user's approval.
 */
import { command, contract, query } from 'holdfast/services'
import { serverSentEvents } from 'holdfast/http'
import { z } from 'zod'

const Id = z.object({ id: z.string().min(1).max(100) })
export const Task = Id.extend({ prompt: z.string() })
export const Decision = z.object({ turn: z.int(), isApproved: z.boolean() })

/** A token of the answer, or the action that the user is asked to approve. */
export const Chunk = z.union([
  z.object({ token: z.string() }),
  z.object({ turn: z.int(), action: z.string() }),
])

const refuses = { notFound: z.object({}) }
const errorStatus = { notFound: 404 }

export const agent = contract(
  'agent',
  {
    start: command({
      input: Task,
      output: serverSentEvents(Chunk),
      idempotencyKey: ({ id }) => id,
      http: { route: 'POST /tasks' },
    }),
    watch: query({
      input: Id,
      output: serverSentEvents(Chunk),
      refuses,
      http: { route: 'GET /tasks/:id', errorStatus },
    }),
    status: query({
      input: Id,
      output: z.object({ status: z.string(), turns: z.int() }),
      refuses,
      http: { route: 'GET /tasks/:id/status', errorStatus },
    }),
    decide: command({
      input: Id.extend(Decision.shape),
      refuses,
      http: { route: 'POST /tasks/:id/decisions', errorStatus },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)
