/**
 * Checks and encodes channels and events.
 */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { EventRoute, EventStreamRequest } from '../../services/context/event-stream.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { Channel } from '../../calls/model/streamed-output.ts'
import { describeIssues } from '../../core/model/schema.ts'
import { parsedAsData, serialize } from '../../core/model/serialization/serialize.ts'
import { accountNameOf, currentPrincipal } from '../../core/telemetry/context.ts'
import type { WaitRequest } from '../../core/watch/watcher.ts'
import type { Place } from '../../core/encryption/values.ts'

/** The largest event, as JSON. */
export const EVENT_BYTES_MAX = 16_384

/**
 * Returns the ID of the current tenant's channel.
 *
 * @throws HF_HANDLER_FAILED (effect none) if its writers and its readers would not find each other.
 */
export function channelId(
  { service, shards, bucket }: ServiceContext,
  route: EventRoute,
  channel: Channel,
): string {
  const parts = [channel].flat()
  const tenant = currentPrincipal()?.tenant
  if (parts.length === 0 || parts.some((each) => typeof each !== 'string' || each === ''))
    throw invalidUse(
      route,
      'a channel must be a string or an array of strings, and none may be empty',
    )
  if (
    service.tenancy !== undefined &&
    tenant === undefined &&
    service.authorize[route.name] !== 'anyone'
  )
    throw invalidUse(route, 'channels belong to tenants, but this handler runs for none')
  if (shards !== undefined) {
    const placed = shards.place(
      () => parts[0] ?? '',
      { input: channel, principal: undefined },
      `a channel of '${route.name}'`,
    )
    if (placed.bucket !== bucket)
      throw invalidUse(
        route,
        "the channel must be the handler's shard key, or an array that starts with it",
      )
    parts[0] = placed.key
  }
  return createHash('sha256')
    .update(JSON.stringify([route.name, tenant, parts]))
    .digest('hex')
    .slice(0, 32)
}

/** Returns an event as one line of JSON. @throws HF_HANDLER_FAILED (effect none) if it is invalid. */
export async function encodeEvent(route: EventRoute, event: unknown): Promise<string> {
  const serialized = await serialize(route.output, copyEvent(event), 'output')
  const data = serialized.issues === undefined ? parsedAsData(serialized) : serialized
  if (data.issues !== undefined)
    throw invalidUse(route, `the event violates the contract: ${describeIssues(data.issues)}`)
  const text = JSON.stringify(data.json ?? null)
  if (Buffer.byteLength(text) <= EVENT_BYTES_MAX) return text
  throw invalidUse(route, `the event has more than ${EVENT_BYTES_MAX} bytes. Send an ID instead`)
}

/** `structuredClone` rejects a `Temporal` value, which `serialize` accepts where the schema declares it. */
function copyEvent(event: unknown): unknown {
  try {
    return structuredClone(event)
  } catch {
    return event
  }
}

/** Creates the error for a bug in a handler. */
export function invalidUse({ name }: EventRoute, problem: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `the server-sent events of '${name}': ${problem}`,
  })
}

/** Sends the receipts of a job or a run as a comment, which only generated clients read. */
export function formatReceipts(receipts: string | null | undefined): string {
  return receipts ? `: receipts ${receipts}\n` : ''
}

/** Returns how a connection waits. */
export function toWaitOptions({ ended }: EventStreamRequest): Omit<WaitRequest, 'isLikely'> {
  return { ended, account: accountNameOf(currentPrincipal()) }
}

/** An event gets its number only when it commits, so an encrypted one is bound to its channel. */
export function placeOfChannel({ keyring }: ServiceContext, id: string): Place {
  return { keyring, name: '', tenant: '', id }
}
