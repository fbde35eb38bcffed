/** Reads from a request or a response what the failure report shows about it. */
import { EVENTS_PATH, header, type OutgoingRequest, type WireResponse } from 'holdfast/internal'
import type { StepInfo } from '../kernel/trace.ts'

/** Returns the idempotency key of a request, or the events that it delivers. */
export function describeRequest({
  path,
  headers,
  withheldHeaders,
  body,
}: OutgoingRequest): StepInfo {
  if (path !== EVENTS_PATH)
    return { idempotencyKey: headers[header.key] ?? withheldHeaders?.[header.key] }
  // In binary mode, a CloudEvent has its attributes in headers.
  const envelopes =
    headers['ce-type'] === undefined ? [parse(body)].flat() : [{ type: headers['ce-type'] }]
  return { events: envelopes.flatMap((envelope) => readString(envelope, 'type') ?? []) }
}

/** Returns the error code of a response, and whether the response is a stored one. */
export function describeResponse({ status, headers, body }: WireResponse): StepInfo {
  const problem = status < 400 ? undefined : parse(body)
  return {
    code: readString(problem, 'code') ?? readString(problem, 'refusal'),
    isReplayed: headers[header.replayed] === 'true',
  }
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
