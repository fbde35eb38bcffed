/**
 * One attempt on the wire: what is sent, and what it means if nothing comes back.
 *
 * Invariants:
 *   X1. After the attempt, no timer of it is left.
 *   X2. A timeout is `unsent` only if the network says that nothing was sent.
 */
import { assert, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { childTraceparent, formatTraceparent, type Luggage } from '../../telemetry/index.ts'
import {
  ACCEPT_ENCODING,
  type OutgoingRequest,
  type Random,
  type Reason,
  TimedSignal,
  timerAt,
  type Transport,
  utf8,
  type WireResponse,
} from '../../world/index.ts'
import { sendFollowingRedirects } from './external/redirect.ts'
import { addresses } from './request-target.ts'
import {
  type Arrow,
  type Ending,
  failed,
  failedBy,
  type Outgoing,
  type Step,
  timedOut,
} from './types.ts'
import { writeCriticality } from '../protocol/criticality.ts'
import { writeKey } from '../protocol/idempotency-key.ts'
import { writePublicClient } from '../protocol/public-client.ts'

/** Longer answers are not read to the end: an event loop that parses one serves nobody meanwhile. */
export const ANSWER_BYTES_MAX = 8_388_608

/** Sent to every external service. Some default to XML, and some reject requests without a user agent. */
const EXTERNAL_HEADERS = {
  accept: 'application/json',
  'accept-encoding': ACCEPT_ENCODING,
  'user-agent': 'holdfast',
}

/** Writes the request. */
export function headers(arrow: Arrow): Step {
  const { name, world, isForeign, credentials } = arrow.caller
  const { target, policy } = arrow.reference
  const addressOf = addresses(arrow)
  // Who is not ours has agreed to nothing: he is asked over HTTP, and never for a session.
  const isOurs = !isForeign(target)
  const carrier = isOurs ? policy.edge.transport : 'http'
  const own = isOurs ? undefined : credentials?.get(target)
  return {
    out: (call) => {
      const { method, path, body: text } = call.address ?? addressOf(call.input)
      // What goes without saying is not said: each header is written, sent and read for every call. The names
      // of `header` are written out, because computed ones are added one by one, which costs more.
      const fields: Record<string, string> = {
        'holdfast-deadline-ms': String(call.attemptMs),
        'holdfast-caller': name,
      }
      const claim = writeCriticality(call.criticality, call.rank)
      if (claim !== undefined) fields['holdfast-criticality'] = claim
      if (call.trace.luggage !== undefined) load(fields, call.trace.luggage, isOurs)
      if (text !== undefined) fields['content-type'] = 'application/json'
      // What is new in each call goes last: what stands before is read once by the other end of a session.
      identify(fields, call, world.random)
      if (call.client !== undefined && isOurs)
        fields['holdfast-client'] = writePublicClient(call.client)
      if (call.key !== undefined) fields['idempotency-key'] = writeKey(call.key)
      const body = text === undefined ? undefined : utf8(text)
      const request = { method, path, headers: fields, body, transport: carrier }
      call.request = new Posted(
        call,
        isOurs ? request : { ...request, ...externalHeaders(fields, own) },
      )
      return undefined
    },
  }
}

/** Withholds the `holdfast-*` headers, which describe our system, and adds the service's credentials. */
function externalHeaders(
  fields: OutgoingRequest['headers'],
  credentials: OutgoingRequest['headers'] | undefined,
): Pick<OutgoingRequest, 'headers' | 'withheldHeaders'> {
  const { sent = [], withheld = [] } = Object.groupBy(Object.entries(fields), ([name]) =>
    name.startsWith('holdfast-') ? 'withheld' : 'sent',
  )
  return {
    headers: { ...Object.fromEntries(sent), ...EXTERNAL_HEADERS, ...credentials },
    withheldHeaders: Object.fromEntries(withheld),
  }
}

/** A first attempt is known by the span of its call. Those after it have their own, and name the call's. */
function identify(fields: Record<string, string>, call: Outgoing, random: Random): void {
  const { attempt, trace } = call
  fields['traceparent'] = attempt === 1 ? formatTraceparent(trace) : childTraceparent(random, trace)
  if (attempt === 1) return
  fields['holdfast-attempt'] = String(attempt)
  fields['holdfast-call-id'] = trace.spanId
}

/** The words of a caller are for our own services: who is not ours may not be meant to know of a tenant. */
function load(
  fields: Record<string, string>,
  { tracestate, baggage }: Luggage,
  isOurs: boolean,
): void {
  if (tracestate !== undefined) fields['tracestate'] = tracestate
  if (baggage !== undefined && isOurs) fields['baggage'] = baggage
}

/** Sends the request and waits for the answer, as long as this attempt may take. */
export function transport(arrow: Arrow): Step {
  const { world } = arrow.caller
  const isExternal = arrow.caller.isForeign(arrow.reference.target)
  return {
    ask: (call) => {
      const request = requestOf(call)
      request.abort.bound(timerAt(world, call.nowMs + call.attemptMs, request.abort))
      return isExternal
        ? sendFollowingRedirects(arrow, call)
        : world.network.send(call.origin, request)
    },
    heard: (call, response: WireResponse) => {
      requestOf(call).abort.release()
      call.response = response
      return undefined
    },
    unheard: (call, error) => {
      const { abort } = requestOf(call)
      const ending = unanswered(arrow, call, error, abort)
      abort.release()
      return ending
    },
  }
}

function requestOf({ request }: Outgoing): Posted {
  assert(request !== undefined, 'a request is written before it is sent')
  return request
}

/** A request on its way, and what ends it early. A signal is made only if the network asks for one. */
export class Posted implements OutgoingRequest, Reason {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly withheldHeaders: OutgoingRequest['withheldHeaders']
  readonly body: Uint8Array | undefined
  readonly answerBytesMax: number = ANSWER_BYTES_MAX
  readonly transport: Transport
  readonly #call: Outgoing
  readonly #abort: TimedSignal

  constructor(
    call: Outgoing,
    written: Omit<OutgoingRequest, 'abort' | 'signal' | 'answerBytesMax'>,
  ) {
    this.method = written.method
    this.path = written.path
    this.headers = written.headers
    this.withheldHeaders = written.withheldHeaders
    this.body = written.body
    this.transport = written.transport ?? 'http'
    this.#call = call
    this.#abort = new TimedSignal(this, call.abort)
  }

  get signal(): AbortSignal {
    return this.#abort.signal
  }

  get abort(): TimedSignal {
    return this.#abort
  }

  /** Made only when it is needed: an error costs more than the rest of the attempt on this side. */
  reason(): HoldfastError {
    return new HoldfastError('HF_CALL_TIMEOUT', { detail: tooLate(this.#call) })
  }
}

function tooLate({ attempt, attemptMs }: Outgoing): string {
  return `no answer to attempt ${attempt} within ${attemptMs} ms`
}

function unanswered(arrow: Arrow, call: Outgoing, error: unknown, abort: TimedSignal): Ending {
  const known = isHoldfastError(error) ? error : undefined
  // After a redirect, the network's error describes only the last request.
  const effect = call.redirects?.mayHaveActed === true ? 'unknown' : (known?.effect ?? 'unknown')
  if (abort.isLate) {
    return timedOut(arrow, call, { detail: tooLate(call), effect, cause: error })
  }
  // Whoever aborts an attempt does not want it: that is nobody's fault, and no reason to try again.
  const more = abort.aborted ? ({ class: 'cancelled' } as const) : {}
  if (known?.effect === effect) return failedBy(arrow, call, known, more)
  return failed(arrow, call, 'HF_CALL_LOST', {
    detail: 'the network failed',
    cause: error,
    ...more,
  })
}
