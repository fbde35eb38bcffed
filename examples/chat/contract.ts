/**
 * The contract of a chat site. Users write and read messages, and the site publishes each new
 * message to the other sites.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

export const Body = z.string().min(1).max(2_000)

const NewMessage = z.object({
  id: z.string().min(1).max(40),
  author: z.string().min(1).max(40),
  body: Body,
  /** The ID of the parent message, which must already be shown at this site. */
  replyTo: z.string().max(40).nullable(),
})

/**
 * A message with its hybrid logical clock (HLC) timestamp, which is later than that of every
 * message its site had when it was written.
 */
const Message = z.object({ ...NewMessage.shape, hlc: z.int().positive() })

const ShownMessage = z.object({
  ...Message.shape,
  /** The texts that replace `body`. There are several if users edited it concurrently. */
  edits: z.array(Body),
  /** Identifies these edits. An edit that is sent with it replaces them. */
  context: z.string(),
})

const site = {
  write: command({
    input: NewMessage,
    output: z.object({ hlc: z.int() }),
    refuses: { unknownMessage: z.object({ replyTo: z.string() }), duplicateId: z.object({}) },
    idempotencyKey: (message) => message.id,
    idempotencyScope: 'service',
    http: { route: 'POST /messages' },
  }),

  edit: command({
    input: z.object({
      id: NewMessage.shape.id,
      editId: z.string().min(1).max(40),
      body: Body,
      context: z.string().max(200),
    }),
    refuses: { unknownMessage: z.object({}), unknownContext: z.object({}) },
    idempotencyKey: (edit) => edit.editId,
    http: { route: 'POST /edits' },
  }),

  /** Returns the latest 100 messages, oldest first. */
  read: query({
    input: z.object({}),
    output: z.object({ messages: z.array(ShownMessage) }),
    http: { route: 'GET /messages' },
  }),

  written: event({ payload: Message, orderingKey: (message) => message.author }),

  /** A site's copy of a message's edits. The receiver validates it with `editedBody.parse`. */
  edited: event({
    payload: z.object({ id: NewMessage.shape.id, versions: z.unknown() }),
    orderingKey: (edit) => edit.id,
  }),
}

export type Message = z.infer<typeof Message>
export type ShownMessage = z.infer<typeof ShownMessage>

export const berlin = contract('berlin', site)
export const lima = contract('lima', site)
export const tokyo = contract('tokyo', site)
