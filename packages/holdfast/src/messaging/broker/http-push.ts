/**
 * The broker without a broker: the relay posts each message to the consumer's own inbox.
 *
 * Intuition: the outbox keeps, the inbox deduplicates; what lies between only has to carry. The
 * acknowledgement is the consumer's commit, and not the promise of a third party to keep the message.
 *
 * Invariants:
 *   H1. Only a 2xx acknowledges.
 *   H2. HF_CALL_NOT_SENT is said only where no byte left, by the network, or by whoever stands before
 *       the consumer and knows it.
 *   H3. What may be an outage ends no event: silence, or time that ran out, counts against one that failed often
 *       only if its consumer gave a sign of life just before, and so did the database of that consumer.
 */
import { Deadline } from '../../time/index.ts'
import { type Code, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { HTTP_PUSH } from '../../model/index.ts'
import {
  type OutgoingRequest,
  type Random,
  randomInteger,
  type WireResponse,
  withDeadline,
} from '../../world/index.ts'
import { header, readHint, readProblem, type ThrownWord, EVENTS_PATH } from '../../rpc/index.ts'
import type { Site } from '../../context/index.ts'
import type { Broker } from './broker.ts'
import {
  CLOUD_EVENT,
  CLOUD_EVENTS,
  writeBinary,
  writeEnvelope,
  writeEnvelopes,
} from '../envelope/envelope.ts'
import type { Message } from '../envelope/message.ts'
import { UNWELL_ATTEMPTS_MAX } from '../relay/retry-policy.ts'

/** An acknowledgement is empty and a problem document is short. */
const ANSWER_BYTES_MAX = 65_536

/** The longest wait for a sign of life, in ms: whoever gives one needs no place, and writes one row. */
const SIGN_MS_MAX = 1_000

/** What is posted: `message` stands for all of them where one must be named. */
interface Posting {
  readonly target: string
  readonly message: Message
  /** What is carried, for people. */
  readonly words: string
  /** What the envelope puts into the head of the request. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly timeoutMs: number
}

/** Delivers by HTTP: one message a request, or several. */
export function httpPush(site: Site): Broker {
  const { name: caller } = site.service
  const binary = new Set(
    site.system.eventEdges.filter(({ mode }) => mode === 'binary').map(({ name }) => name),
  )
  const envelope = (message: Message): Envelope =>
    binary.has(message.edge)
      ? writeBinary(message, caller)
      : structured(CLOUD_EVENT, writeEnvelope(message, caller))
  return {
    promises: HTTP_PUSH,
    async deliver(target, message, timeoutMs) {
      const posting = { target, message, words: message.event, ...envelope(message), timeoutMs }
      await (message.attempt > UNWELL_ATTEMPTS_MAX ? examine(site, posting) : post(site, posting))
    },
    async deliverAll(target, messages, timeoutMs) {
      const [message] = messages
      if (message === undefined) return
      const words = `${messages.length} events`
      const batch = structured(CLOUD_EVENTS, writeEnvelopes(messages, caller))
      await post(site, { target, message, words, ...batch, timeoutMs })
    },
  }
}

type Envelope = Pick<Posting, 'headers' | 'body'>

function structured(type: string, body: Uint8Array): Envelope {
  return { headers: { [header.contentType]: type }, body }
}

/**
 * Posts an event of which each further failure may be the last. A consumer that is away and one that this
 * event brings down look the same from here, and so do a database that hangs and an event whose work takes too
 * long; what tells them apart is whether all was well before.
 */
async function examine(site: Site, posting: Posting): Promise<void> {
  const deadline = Deadline.in(site.world.clock, posting.timeoutMs)
  const wasWell = await givesSign(site, posting)
  try {
    await post(site, { ...posting, timeoutMs: Math.ceil(deadline.remainingMs()) })
  } catch (error) {
    if (wasWell || !isHoldfastError(error) || !SILENCE.has(error.code)) throw error
    const { edge } = posting.message
    throw new HoldfastError('HF_EVENT_UNCONFIRMED', { edge, detail: error.detail, cause: error })
  }
}

/** What a consumer says that is not there, or whose database is not. */
const SILENCE: ReadonlySet<Code> = new Set([
  'HF_CALL_LOST',
  'HF_CALL_TIMEOUT',
  'HF_DB_TIMEOUT',
  'HF_DEADLINE_EXHAUSTED',
])

/** True if the consumer itself answers, and does not say that it is unwell: a host answers as to `/readyz`. */
async function givesSign(site: Site, { target }: Posting): Promise<boolean> {
  const { network, random, timers } = site.world
  const timed = withDeadline(timers, SIGN_MS_MAX, () => new Error('no sign of life'))
  try {
    // To the same place, so that a gateway sends it the same way; and a GET, which does nothing anywhere.
    const answer = await network.send(oneOf(site.resolve(target), random), {
      method: 'GET',
      path: EVENTS_PATH,
      headers: { [header.caller]: site.service.name },
      body: undefined,
      signal: timed.signal,
      answerBytesMax: ANSWER_BYTES_MAX,
    })
    return answer.status < GATEWAY_STATUS_MIN
  } catch {
    return false
  } finally {
    timed.release()
  }
}

async function post(site: Site, posting: Posting): Promise<void> {
  const { target, message, words, timeoutMs } = posting
  const late = (): HoldfastError =>
    new HoldfastError('HF_CALL_TIMEOUT', {
      edge: message.edge,
      detail: `${target} did not acknowledge ${words} within ${timeoutMs} ms`,
    })
  const origin = oneOf(site.resolve(target), site.world.random)
  const timed = withDeadline(site.world.timers, timeoutMs, late)
  try {
    const request = requestOf(site.service.name, posting, timed.signal)
    const answer = await site.world.network.send(origin, request)
    if (answer.status < 200 || answer.status > 299) throw failureOf(message, target, answer)
  } catch (error) {
    if (isHoldfastError(error, 'HF_CALL_NOT_SENT')) site.unreachable?.(target)
    throw timed.signal.aborted ? late() : error
  } finally {
    timed.release()
  }
}

/** Any instance will do: they share the database in which the effect is committed. */
function oneOf(origins: string | readonly string[], random: Random): string {
  if (typeof origins === 'string') return origins
  return origins[randomInteger(random, origins.length)] ?? ''
}

function requestOf(
  caller: string,
  { message, headers, body, timeoutMs }: Posting,
  signal: AbortSignal,
): OutgoingRequest {
  return {
    method: 'POST',
    path: EVENTS_PATH,
    headers: {
      ...headers,
      [header.traceparent]: message.traceparent,
      [header.deadline]: String(timeoutMs),
      [header.caller]: caller,
      [header.attempt]: String(message.attempt),
    },
    body,
    signal,
    answerBytesMax: ANSWER_BYTES_MAX,
  }
}

/** What an answer that acknowledges nothing says: the failure of `message` at `target`. */
export function failureOf(
  message: Pick<Message, 'edge'>,
  target: string,
  answer: WireResponse,
): HoldfastError {
  const problem = readProblem(answer)
  const { means, retryAfterMs } = readHint(answer.status, answer.headers)
  return new HoldfastError(problem?.code ?? codeOf(answer.status, means), {
    edge: message.edge,
    detail: problem?.detail ?? `${target} answered ${answer.status} without a reason`,
    effect: problem?.effect ?? 'unknown',
    ...(problem?.fix === undefined ? {} : { fix: problem.fix }),
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  })
}

/** From here on a status may be that of a gateway, which says that it has nothing from the consumer. */
const GATEWAY_STATUS_MIN = 502

/** What an answer is called that names no code itself; `means` is what it would mean to a call. */
function codeOf(status: number, means: ThrownWord): Code {
  if (means === 'busy' || means === 'throttled') return 'HF_CALL_REJECTED'
  return status >= GATEWAY_STATUS_MIN ? 'HF_CALL_LOST' : 'HF_EVENT_UNDELIVERED'
}
