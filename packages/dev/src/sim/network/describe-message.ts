/** Reads from a request or a response what the failure report shows about it. */
import {
  currentContext,
  EVENTS_PATH,
  fnv1aBytes,
  fnv1aString,
  header,
  type OutgoingRequest,
  type WireResponse,
} from 'holdfast/internal'
import type { StepInfo } from '../kernel/trace.ts'
import { captureStack, findOwnLine } from '../kernel/stack.ts'

/** Returns the key and the origin of a request that is being sent, or the events that it delivers. */
export function describeRequest({
  method,
  path,
  headers,
  withheldHeaders,
  body,
}: OutgoingRequest): StepInfo {
  if (path !== EVENTS_PATH) {
    const context = currentContext()
    return {
      idempotencyKey: headers[header.key] ?? withheldHeaders?.[header.key],
      request: `${method} ${path}`,
      body: `${body?.length ?? 0} B ${hashContent(body) ?? digest(body ?? new Uint8Array())}`,
      operation: context?.operation,
      traceId: context?.trace.traceId,
      location: findOwnLine([captureStack()]),
    }
  }
  // In binary mode, a CloudEvent has its attributes in headers.
  const envelopes =
    headers['ce-type'] === undefined ? [parse(body)].flat() : [{ type: headers['ce-type'] }]
  return { events: envelopes.flatMap((envelope) => readString(envelope, 'type') ?? []) }
}

/** Returns the error code of a response, and whether the response is a stored one. */
export function describeResponse({ status, headers, body }: WireResponse): StepInfo {
  const problem = status < 400 ? undefined : parse(body)
  return {
    status,
    body: digest(body),
    code: readString(problem, 'code') ?? readString(problem, 'refusal'),
    isReplayed: headers[header.replayed] === 'true',
  }
}

/** Returns the length and the hash of a body. */
export function digest(body: Uint8Array): string {
  return `${body.length} B ${fnv1aBytes(body).toString(16).padStart(8, '0')}`
}

/** A retry may have the same JSON with its keys in another order, for example after it was stored. */
function hashContent(body: Uint8Array | undefined): string | undefined {
  const json: string | undefined = JSON.stringify(parse(body), (_, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(
          Object.entries(value).toSorted(([one], [other]) => (one < other ? -1 : 1)),
        )
      : value,
  )
  return json && fnv1aString(json).toString(16)
}

function parse(body: Uint8Array | undefined): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(body))
  } catch {
    // A program can send any body.
    return undefined
  }
}

function readString(document: unknown, name: string): string | undefined {
  const value: unknown = Reflect.get(Object(document), name)
  return typeof value === 'string' ? value : undefined
}
