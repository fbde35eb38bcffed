/**
 * Lets a workload or a test write to a topic of another program. The message goes to the
 * subscribers as the Kafka adapter would pass it on, so their decoders and message IDs apply.
 */
import type { NamedOperation } from 'holdfast'
import {
  assertKnownOptions,
  type Event,
  EVENT_MEDIA_TYPE,
  EVENTS_PATH,
  type Service,
  toDate,
  writeTopicEnvelope,
} from 'holdfast/internal'

/** A message for a topic. Bytes and strings are written unchanged. */
export interface PublishedMessage {
  /** @defaultValue none */
  readonly key?: string | Uint8Array
  /** `null` is a tombstone. Anything but bytes or a string is written as JSON. */
  readonly value: unknown
  /** @defaultValue none */
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
}

interface Response {
  readonly status: number
  readonly text: string
}

/** The request that brings a message to one subscriber. */
interface Delivery {
  readonly method: string
  readonly path: string
  readonly caller: string
  readonly headers: Record<string, string>
  readonly body: Uint8Array
}

/** What `publishMessage` needs of a workload. */
interface Publisher {
  request(service: string, request: Delivery): Promise<Response>
  sleep(duration: '200ms'): Promise<void>
  readonly random: { float(): number }
}

/** Returns the request for the subscriber `target`. Messages with the same `position` are one message. */
export function toDelivery(
  declared: NamedOperation<Event>,
  message: PublishedMessage,
  { atMs, ...place }: { readonly position: string; readonly atMs: number; readonly target: string },
): Delivery {
  const headers = new Map(
    Object.entries(message.headers ?? {}).map(([name, each]) => [name, toBytes(each)]),
  )
  const written = { key: toBytes(message.key ?? null), value: toBytes(message.value), headers }
  const time = toDate(atMs).toISOString()
  return {
    method: 'POST',
    path: EVENTS_PATH,
    caller: declared.contract,
    headers: { 'content-type': EVENT_MEDIA_TYPE },
    body: writeTopicEnvelope(declared, written, { ...place, time }).body,
  }
}

/** Resolves when every subscriber among `services` has committed the message. Throws if one does not. */
export async function publishMessage(
  publisher: Publisher,
  event: NamedOperation<Event>,
  message: PublishedMessage,
  {
    services,
    atMs,
    attemptsMax,
  }: { readonly services: readonly Service[]; readonly atMs: number; readonly attemptsMax: number },
): Promise<void> {
  assertKnownOptions('publish', message, ['key', 'value', 'headers'])
  const topic = event.topic?.name
  if (topic === undefined)
    throw new Error(`publish: ${event.contract}.${event.name} is not declared with topic()`)
  const subscribers = services.flatMap(({ name, subscriptions }) =>
    subscriptions
      .filter((each) => each.event.topic?.name === topic)
      .map((each) => [name, each.event] as const),
  )
  if (subscribers.length === 0) throw new Error(`no running service subscribes to ${topic}`)
  const position = `${atMs} ${publisher.random.float()}`
  for (const [target, declared] of subscribers) {
    const request = toDelivery(declared, message, { position, atMs, target })
    for (let attempt = 1; ; attempt += 1) {
      const { status, text } = await publisher
        .request(target, request)
        .catch((error: unknown) => ({ status: 503, text: String(error) }))
      if (status < 300) break
      const [, code] = /"code":"(HF_\w+)"/.exec(text) ?? []
      // This is no HoldfastError, which a workload would only count.
      if (attempt >= attemptsMax || code === 'HF_MESSAGE_INVALID')
        throw Object.assign(
          new Error(`'${target}' rejected a message of ${topic} with status ${status}: ${text}`),
          { code },
        )
      await publisher.sleep('200ms')
    }
  }
}

function toBytes(value: unknown): Buffer | null {
  if (value === null) return null
  if (value instanceof Uint8Array) return Buffer.from(value)
  return Buffer.from(typeof value === 'string' ? value : JSON.stringify(value))
}
