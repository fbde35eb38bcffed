/**
 * The contract of a chat site. Users write and read messages, and the site publishes each new
 * message to the other sites.
 */
import { command, contract, event, query } from 'holdfast'
import { z } from 'zod'

const NewMessage = z.object({
  id: z.string().min(1).max(40),
  author: z.string().min(1).max(40),
  body: z.string().min(1).max(2_000),
  /** The ID of the parent message, which must already be shown at this site. */
  replyTo: z.string().max(40).nullable(),
})

/**
 * A message with its hybrid logical clock (HLC) timestamp, which is later than that of every
 * message its site had when it was written.
 */
const Message = z.object({ ...NewMessage.shape, hlc: z.int().positive() })

const site = {
  write: command({
    input: NewMessage,
    output: z.object({ hlc: z.int() }),
    refuses: { unknownMessage: z.object({ replyTo: z.string() }) },
    idempotencyKey: (message) => message.id,
    http: { route: 'POST /messages' },
  }),

  /** Returns the latest 100 messages, oldest first. */
  read: query({
    input: z.object({}),
    output: z.object({ messages: z.array(Message) }),
    http: { route: 'GET /messages' },
  }),

  written: event({ payload: Message, orderingKey: (message) => message.author }),
}

export type Message = z.infer<typeof Message>

export const berlin = contract('berlin', site)
export const lima = contract('lima', site)
export const tokyo = contract('tokyo', site)
