/**
 * The policies of an edge around anything that has the shape of `fetch`.
 *
 * Intuition: HTTP says by its method and its headers what may be sent again. So nothing has to be
 * declared but how long a request may take: the same code asks through this instead of `fetch`.
 *
 * Invariants:
 *   F1. Sent again is only what HTTP calls idempotent (RFC 9110, 9.2.2) or what carries an
 *       `Idempotency-Key`, and only while its body can be sent again: a stream, or what is iterated, cannot.
 *   F2. An answer is read to its end within the deadline, and up to a limit, or it is a failure.
 *   F3. Who was answered at last gets that answer, whatever its status; who was not gets a HoldfastError. So
 *       does whose change was sent before and not answered: a later no says nothing about that.
 *   F4. A connection that was never made counts as not sent only where no redirect can have been
 *       followed before.
 *   F5. What can be no request, such as a relative address, fails as it does without this, and says nothing
 *       about the callee.
 */
import {
  ofOneRequest,
  readHint,
  type Thrown,
  wordOfStatus,
  wrapped,
  type WrapOptions,
} from '../../rpc/index.ts'
import { assert, HoldfastError } from '../../errors/index.ts'
import {
  command,
  type Concurrency,
  contract,
  type Criticality,
  edge,
  query,
  unchecked,
  type Attempts,
  type BreakerOption,
} from '../../model/index.ts'
import { nodeClock, nodeRandom, nodeWheel } from '../../world/index.ts'
import type { Duration } from '../../time/index.ts'

/** Anything that has the shape of `fetch`. */
export type Fetch = (input: string | URL | Request, init?: RequestInit) => Promise<Response>

/** What is wanted of each request. Wrap once for each callee: budget, breaker and bulkhead belong to it. */
export interface FetchPolicy extends Partial<WrapOptions> {
  /** The longest that a request may take, all attempts and the body of the answer included. */
  readonly deadline: Duration
  /** Attempts in all, where HTTP allows more than one. @defaultValue 3 */
  readonly retry?: Attempts
  /**
   * While most requests fail, the rest is refused here at once; `false`: every request is sent.
   *
   * @defaultValue true: half of at least 20 results of the last ten seconds
   */
  readonly breaker?: boolean | Omit<BreakerOption, 'per'>
  /** Requests under way at once. @defaultValue 64, and 192 that wait; 16 that wait where you set a limit */
  readonly concurrency?: number | Concurrency
  /** The highest criticality that requests claim. @defaultValue what the caller's own caller claimed, or 'critical' */
  readonly criticality?: Criticality
  /** The longest answer that is read, in bytes; a longer one is a failure. @defaultValue 8388608: 8 MiB */
  readonly answerBytesMax?: number
}

const ANSWER_BYTES_MAX = 8 * 1_048_576

/** One request, and what it was answered last. */
interface Asked {
  readonly input: string | URL | Request
  readonly init: RequestInit | undefined
  answered: Response | undefined
  /** True once it was sent, and no whole answer came. */
  isLost: boolean
  /** What `fetch` threw because this is no request. */
  mistake: TypeError | undefined
}

const shape = { input: unchecked<Asked>(), output: unchecked<Response>() }
const operations = {
  ask: query(shape),
  repeat: command({ ...shape, key: 'from-caller' }),
  act: command(shape),
}

/**
 * The same `fetch`, with deadline, retries with a budget, breaker and bulkhead. Answers are read whole,
 * so that it is not for streams without end.
 *
 * @throws HF_DECLARATION_INVALID if the name or the policy is not one.
 * @example
 * const rates = wrapFetch('rates', { deadline: '800ms' })
 * const response = await rates('https://rates.example/eur')
 */
export function wrapFetch(
  name: string,
  policy: FetchPolicy,
  fetch: Fetch = globalThis.fetch,
): Fetch {
  const { deadline, retry = 3, breaker = true, answerBytesMax = ANSWER_BYTES_MAX } = policy
  const { concurrency, criticality, ...rest } = policy
  const common = { breaker }
  const arrow = edge(contract(name, operations), {
    deadline,
    ...(concurrency === undefined ? {} : { concurrency }),
    ...(criticality === undefined ? {} : { criticality }),
    ops: { ask: { ...common, retry }, repeat: { ...common, retry }, act: common },
  })
  const run = async (
    asked: Asked,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<Response> => {
    const begun = await sent(fetch, asked, signal)
    const response = await whole(begun, answerBytesMax, signal).catch((error: unknown) => {
      asked.isLost = true
      throw error
    })
    asked.answered = response
    if (wordOfStatus(response.status) === undefined) return response
    throw new Answered(response)
  }
  const world = { clock: nodeClock, timers: nodeWheel(), random: nodeRandom }
  const functions = { ask: run, repeat: run, act: run }
  const through = wrapped(arrow, functions, { world, meaningOf, ...rest })
  return async (input, init) => {
    const asked: Asked = { input, init, answered: undefined, isLost: false, mistake: undefined }
    const kind = kindOf(asked)
    const signal = init?.signal ?? (input instanceof Request ? input.signal : undefined)
    const outcome = await through[kind].outcome(asked, { signal: signal ?? undefined })
    if (outcome.kind === 'done') return outcome.value
    if (asked.mistake !== undefined) throw asked.mistake
    const { answered } = asked
    const isInDoubt = asked.isLost && kind !== 'ask' && answered !== undefined && !isOpen(answered)
    if (answered !== undefined && !isInDoubt) return answered
    assert(outcome.kind !== 'refused', 'these operations declare no refusal')
    throw outcome.error
  }
}

/** True of an answer that does not say whether anything was done, such as that of a gateway that waited in vain. */
function isOpen({ status, headers }: Response): boolean {
  return readHint(status, Object.fromEntries(headers)).means === 'unknown'
}

/** What HTTP allows to be done with a request. */
function kindOf({ input, init }: Asked): keyof typeof operations {
  const request = input instanceof Request ? input : undefined
  const method = (init?.method ?? request?.method ?? 'GET').toUpperCase()
  if (method === 'GET' || method === 'HEAD' || method === 'OPTIONS') return 'ask'
  if (isUsedUp(init?.body)) return 'act'
  if (method === 'PUT' || method === 'DELETE') return 'repeat'
  const headers = new Headers(init?.headers ?? request?.headers)
  return headers.has('idempotency-key') ? 'repeat' : 'act'
}

/** True of a body that can be sent only once: a stream, and whatever else is iterated while it is sent. */
function isUsedUp(body: unknown): boolean {
  return typeof body === 'object' && body !== null && Symbol.asyncIterator in body
}

async function sent(fetch: Fetch, asked: Asked, signal: AbortSignal): Promise<Response> {
  const { input, init } = asked
  asked.isLost ||= asked.answered !== undefined && isOpen(asked.answered)
  asked.answered = undefined
  try {
    return await fetch(input instanceof Request ? input.clone() : input, { ...init, signal })
  } catch (cause) {
    if (cause instanceof TypeError && !isOfNetwork(cause) && !isRequest(asked)) {
      asked.mistake = cause
      throw new Mistaken(cause.message, { cause })
    }
    asked.isLost ||= ofOneRequest(cause).means !== 'unsent'
    const redirect = init?.redirect ?? (input instanceof Request ? input.redirect : 'follow')
    throw new Unanswered(cause, redirect === 'follow')
  }
}

/** What was sent in vain has a cause, and it is another one than an address that is none. */
function isOfNetwork({ cause }: TypeError): boolean {
  return cause !== undefined && Reflect.get(Object(cause), 'code') !== 'ERR_INVALID_URL'
}

/** Asked after a failure only: some functions of this shape know what a relative address is relative to. */
function isRequest({ input, init = {} }: Asked): boolean {
  if (input instanceof Request) return !input.bodyUsed
  try {
    // A stream would be locked by this.
    const tried = isUsedUp(init.body) ? { ...init, body: null } : init
    return new Request(input, tried) instanceof Request
  } catch {
    return false
  }
}

/** The answer, once its body has come to its end: a copy of it was read, for no other can be made to be the same. */
async function whole(response: Response, bytesMax: number, signal: AbortSignal): Promise<Response> {
  const { body: copy } = response.clone()
  try {
    if (copy !== null) await readToItsEnd(copy, bytesMax, signal)
    return response
  } catch (error) {
    void response.body?.cancel(error).catch(() => undefined)
    throw error
  }
}

async function readToItsEnd(
  body: ReadableStream<Uint8Array>,
  bytesMax: number,
  signal: AbortSignal,
): Promise<void> {
  let length = 0
  const reader = body.getReader()
  // Not every server of this shape ties the body to the signal. What a cancelled stream says is of no use.
  const leave = (): void => void reader.cancel(signal.reason).catch(() => undefined)
  signal.addEventListener('abort', leave, { once: true })
  try {
    for (;;) {
      // oxlint-disable-next-line no-await-in-loop -- one piece after another.
      const { done, value } = await reader.read()
      // A body that was given up looks like one that ended: it is no answer.
      signal.throwIfAborted()
      if (done) return
      length += value.length
      if (length > bytesMax) throw tooLong(bytesMax)
    }
  } finally {
    signal.removeEventListener('abort', leave)
    leave()
  }
}

function tooLong(bytesMax: number): HoldfastError {
  const detail = `the answer has more than ${bytesMax} bytes, which is the limit`
  return new HoldfastError('HF_CALL_LOST', { detail })
}

/** An answer that is a failure. */
class Answered extends Error {
  readonly response: Response

  constructor(response: Response) {
    super(`the answer was ${response.status}`)
    this.response = response
  }
}

/** Nothing was asked. */
class Mistaken extends Error {}

/** No answer came. */
class Unanswered extends Error {
  readonly mayHaveFollowed: boolean

  constructor(cause: unknown, mayHaveFollowed: boolean) {
    super(cause instanceof Error ? cause.message : String(cause), { cause })
    this.mayHaveFollowed = mayHaveFollowed
  }
}

function meaningOf(error: unknown): Thrown | undefined {
  if (error instanceof Mistaken) return { means: 'denied' }
  if (error instanceof Unanswered)
    return error.mayHaveFollowed ? { means: 'unknown' } : ofOneRequest(error.cause)
  if (!(error instanceof Answered)) return undefined
  const { status, headers } = error.response
  return readHint(status, Object.fromEntries(headers))
}
