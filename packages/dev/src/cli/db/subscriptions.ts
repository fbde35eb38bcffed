/**
 * LISTEN for the clients of an embedded database. Its only session listens on the channels of all clients, whichever of
 * them has it, and so receives each notification in the response to the commit that sends it.
 */
import pg from 'pg'
import { type FrontendMessage, parseResponse } from '../../wire/index.ts'

const CHANNELS_MAX = 1_000

const STATEMENT =
  /^\s*(?<verb>listen|unlisten)\s+(?:"(?<quoted>[^"]+)"|(?<plain>[a-z_]\w*)|\*)\s*;?\s*$/i

const NOTIFICATION_TYPE = 'A'.codePointAt(0)

/** Sends a message to one client. */
export type Deliver = (message: Buffer) => void

/** A statement that changes a client's channels. UNLISTEN without a `channel` is for all of them. */
export interface ChannelChange {
  readonly tag: 'LISTEN' | 'UNLISTEN'
  readonly channel: string | undefined
}

/** Recognizes a query that consists of one LISTEN or UNLISTEN. */
export function toChannelChange(message: FrontendMessage): ChannelChange | undefined {
  const groups = message.kind === 'query' ? STATEMENT.exec(message.text)?.groups : undefined
  if (groups === undefined) return undefined
  const channel = groups['quoted'] ?? groups['plain']?.toLowerCase()
  if (groups['verb']?.toLowerCase() === 'unlisten') return { tag: 'UNLISTEN', channel }
  return channel === undefined ? undefined : { tag: 'LISTEN', channel }
}

/** The channels of the clients of one database. */
export class Subscriptions {
  readonly #channels = new Map<Deliver, Set<string>>()

  /** The channels of all clients, as SQL identifiers. */
  get identifiers(): readonly string[] {
    const all = new Set(this.#channels.values().flatMap((channels) => channels))
    return [...all].map((channel) => pg.escapeIdentifier(channel))
  }

  apply(client: Deliver, { tag, channel }: ChannelChange): void {
    if (channel === undefined) return void this.#channels.delete(client)
    const channels = this.#channels.getOrInsertComputed(client, () => new Set())
    if (tag === 'UNLISTEN') channels.delete(channel)
    else if (channels.size < CHANNELS_MAX) channels.add(channel)
    else throw new Error(`a connection can listen on ${CHANNELS_MAX} channels`)
  }

  /** Delivers the notifications in a response to their listeners, and returns its other messages. */
  route(response: Buffer): Buffer {
    if (this.#channels.size === 0) return response
    const kept: Buffer[] = []
    let keptFrom = 0
    for (let start = 0, end = 0; start < response.length; start = end) {
      end = start + 1 + response.readUInt32BE(start + 1)
      if (response[start] !== NOTIFICATION_TYPE) continue
      this.#deliver(response.subarray(start, end))
      kept.push(response.subarray(keptFrom, start))
      keptFrom = end
    }
    return kept.length === 0 ? response : Buffer.concat([...kept, response.subarray(keptFrom)])
  }

  #deliver(message: Buffer): void {
    for (const { channel } of parseResponse(message).received)
      for (const [deliver, channels] of this.#channels) if (channels.has(channel)) deliver(message)
  }
}
