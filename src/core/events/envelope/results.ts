/**
 * The consumer's answer for each event of a batch that it has not completed (`docs/services/reference/wire-protocol.md`).
 */
import { toStorableLines } from '../../runtime/background/stored-values.ts'
import type { AttemptOrigin } from '../../queue/history.ts'
import { escapeText } from '../../base/errors/escape.ts'
import { HoldfastError, isCode } from '../../base/errors/error.ts'
import type { WireResponse } from '../../base/world/network.ts'
import { parseJson } from '../../model/serialization/json.ts'

/** How long a sender waits for the handlers of a batch. The header is that of RFC 7240, in seconds. */
export const BATCH_WAIT = { ms: 1_000, header: 'prefer', value: 'wait=1' } as const

/** The response header by which a sender counts the instances behind a load balancer. */
export const INSTANCE_HEADER = 'holdfast-instance'

const DETAIL_CHARS_MAX = 500
const STACK_CHARS_MAX = 3_000

/** One member of `results`. `later` without a code means that the event was not tried. */
export interface WireResult {
  readonly id: string
  readonly result: 'done' | 'failed' | 'later'
  readonly code?: string
  readonly detail?: string
  readonly retryAfterMs?: number | undefined
  /** Present if the handler has started, and the sender is part of the system. */
  readonly origin?: AttemptOrigin | undefined
}

/** A result as the sender has read it. An event that was not tried has none. */
export type EventResult =
  | { readonly kind: 'done' }
  | {
      readonly kind: 'failed' | 'later'
      readonly error: HoldfastError
      readonly origin?: AttemptOrigin
    }

/** A delivery that the consumer has answered event by event. */
export class PartialDeliveryError extends HoldfastError {
  /** By event ID. */
  results: ReadonlyMap<string, EventResult> = new Map()
}

/** Returns the time after which a request asks to be answered, in ms. */
export function readWaitMs(headers: Readonly<Record<string, string>>): number | undefined {
  const seconds = /(?:^|,)\s*wait=(\d{1,4})\s*(?:$|[,;])/.exec(
    headers[BATCH_WAIT.header] ?? '',
  )?.[1]
  return seconds === undefined ? undefined : 1_000 * Number(seconds)
}

/** Reads the results in a problem document, or returns `undefined` if it has none. */
export function readResults(
  edge: string,
  { body }: WireResponse,
): ReadonlyMap<string, EventResult> | undefined {
  let listed: unknown
  try {
    listed = Object(parseJson(body)).results
  } catch {
    return undefined
  }
  if (!Array.isArray(listed)) return undefined
  const results = new Map<string, EventResult>()
  for (const each of listed) {
    const { id, result, code, detail, retryAfterMs, origin }: Record<string, unknown> = Object(each)
    if (typeof id !== 'string') continue
    if (result === 'done') results.set(id, { kind: 'done' })
    if (result !== 'failed' && (result !== 'later' || code === undefined)) continue
    const error = new HoldfastError(isCode(code) ? code : 'HF_EVENT_UNDELIVERED', {
      edge,
      detail: escapeText(
        (typeof detail === 'string' ? detail : 'no detail')
          .slice(0, DETAIL_CHARS_MAX)
          .toWellFormed(),
      ),
      ...(typeof retryAfterMs === 'number' && retryAfterMs > 0 ? { retryAfterMs } : {}),
    })
    results.set(id, {
      kind: result,
      error,
      ...(origin !== undefined && { origin: readOrigin(origin) }),
    })
  }
  return results
}

function readOrigin(origin: unknown): AttemptOrigin {
  const read = (name: keyof AttemptOrigin, charsMax = DETAIL_CHARS_MAX): string | undefined => {
    const value: unknown = Object(origin)[name]
    return typeof value === 'string' ? toStorableLines(value.slice(0, charsMax)) : undefined
  }
  return {
    worker: read('worker'),
    release: read('release'),
    stack: read('stack', STACK_CHARS_MAX),
    traceId: read('traceId'),
  }
}
