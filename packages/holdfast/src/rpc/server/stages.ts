/**
 * The hops of a request before it is executed: each lets it pass or refuses it, and none has an effect.
 */
import { Deadline } from '../../time/index.ts'
import { escapeText, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { describeIssues } from '../../model/index.ts'
import { formatTraceparent, inContext } from '../../telemetry/index.ts'
import { FairSlots } from '../../policy/index.ts'
import { TimedSignal, timerAt } from '../../world/index.ts'
import { readInput } from './body.ts'
import {
  accountOf,
  askedIn,
  type Entrance,
  type Incoming,
  newcomerOf,
  type Step,
  workOf,
} from './types.ts'
import { INPUT_FAULT, isInputFault } from '../protocol/input-fault.ts'
import { publicClientId, readPublicClient } from '../protocol/public-client.ts'
import { derivedKey, readKey } from '../protocol/idempotency-key.ts'
import { SENDING_MAX } from './load-shedding.ts'
import { isInternal, problemReply, type Reply } from '../protocol/problem-details.ts'
import { refusalOf } from '../protocol/prebuilt-rejections.ts'
import type { PublicPolicy } from './public-request.ts'
import { NO_PARAMS } from './router.ts'
import { type Judgement, publicIssues, validate } from '../../serialization/index.ts'
import { header, readCaller, readDeadlineMs } from '../protocol/headers.ts'

/** Held by the listener, whose numbers `explain` adds: no request that a hop could see is there yet. */
export function sockets(): undefined {
  return undefined
}

/** Finds who calls: as the transport has proved, or else as the request says. */
export function identity(): Step {
  return {
    pass: (incoming) => {
      const { caller, headers } = incoming.request
      // The header is a claim and no proof: it separates the keys of callers that are honest.
      incoming.caller = caller ?? readCaller(headers[header.caller])
      return undefined
    },
  }
}

/** States what was answered, and tells the trace to who sent none. Events state their own facts. */
export function fact({ site }: Entrance): Step {
  return {
    back: (incoming, reply, nowMs) => {
      if (reply === undefined) return
      const { trace, caller, beganMs } = incoming
      if (incoming.route.kind !== 'events') {
        site.observe({
          fact: 'served',
          service: site.service.name,
          operation: workOf(incoming),
          caller,
          status: reply.status,
          code: reply.code,
          replayed: reply.isReplayed,
          tookMs: nowMs - beganMs,
          traceId: trace.traceId,
        })
      }
      const sent = incoming.request.headers[header.traceparent]
      if (sent?.includes(trace.traceId) !== true)
        reply.headers[header.traceparent] ??= formatTraceparent(trace)
    },
  }
}

/** Answers whatever was thrown with a problem document, and states what only the log may hold. */
export function problem({ site }: Entrance): Step {
  return {
    rescue: (incoming, error) => {
      const { traceId } = incoming.trace
      const failure = isHoldfastError(error) ? error : unexpected(error)
      const isPublic = incoming.publicAddress !== undefined
      // A schema that threw may be wrong itself, and who sent the input is told no more than that.
      // What a neighbour answered says where it is, and what it is made of. A busy key is about the caller's own.
      const isOfOthers =
        isPublic && isHoldfastError(failure.cause) && failure.code !== 'HF_KEY_BUSY'
      if (isInternal(failure.code) || hasThrown(failure) || isOfOthers) {
        const { name: service } = site.service
        const { code } = failure
        site.observe({ fact: 'failed', service, work: workOf(incoming), code, error, traceId })
      }
      const effect = incoming.hasCommanded ? 'unknown' : failure.effect
      const reply = problemReply(failure, traceId, { effect, isSecret: isOfOthers })
      if (!isPublic && reply.status >= 500 && isInputFault(failure))
        reply.headers[header.fault] = INPUT_FAULT
      return reply
    },
  }
}

function hasThrown({ code, cause }: HoldfastError): boolean {
  return code === 'HF_INPUT_INVALID' && cause !== undefined
}

function unexpected(cause: unknown): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', { detail: 'it threw', cause })
}

/** Refuses what means nothing here. */
export function route({ site }: Entrance): Step {
  return {
    pass: ({ request, trace, route: found }) => {
      if (found.kind === 'operation' || found.kind === 'events') return undefined
      const [pathname = ''] = request.path.split('?', 1)
      const asked = `${request.method} ${escapeText(pathname.slice(0, 200))}`
      if (found.kind === 'unknown') {
        throw new HoldfastError('HF_OPERATION_UNKNOWN', {
          detail: `${site.service.name} has nothing at ${asked}`,
          fix: `Ask for an operation of its contract: POST /${site.service.name}/OPERATION, or its own route.`,
        })
      }
      const detail = `${asked} is not reachable so, but by ${found.allow}`
      const failure = new HoldfastError('HF_METHOD_NOT_ALLOWED', { detail })
      const refusal = problemReply(failure, trace.traceId)
      refusal.headers['allow'] = found.allow
      return refusal
    },
  }
}

/** Refuses new work while the service stops, and counts the work until it has ended. */
export function drain({ gate }: Entrance): Step {
  return {
    pass: () => {
      gate.enter()
      return undefined
    },
    back: () => gate.leave(),
  }
}

/** Hands events over to the event edge. */
export function events({ site, gate, neighbours, receive }: Entrance): Step {
  const received = async ({ request, deadline: promised }: Incoming): Promise<Reply> => {
    gate.promise(promised)
    const answer = await receive(site, request, neighbours)
    return { ...answer, headers: { ...answer.headers }, code: undefined, isReplayed: false }
  }
  return {
    pass: (incoming) => (incoming.route.kind === 'events' ? received(incoming) : undefined),
  }
}

/** Learns how long the caller waits, and refuses what would be given up before it ended. */
export function deadline({ site, pressure, publicPolicy }: Entrance): Step {
  const { clock } = site.world
  // Its work would be taken from those who can wait.
  const hopeless = refusalOf('HF_DEADLINE_EXHAUSTED', {
    detail: 'nine of ten such requests would end in time only if the caller waited longer',
    advice: 'never',
  })
  const crowded = refusalOf('HF_DEADLINE_EXHAUSTED', {
    detail: 'so much waits in this instance that it would be the turn of this request too late',
    advice: 'elsewhere',
  })
  return {
    pass: (incoming) => {
      const { beganMs } = incoming
      const toldMs = acceptDeadlineMs(incoming, publicPolicy)
      // The caller counts from when it sent this, and not from when it was read.
      const ms = Math.max(1, toldMs - pressure.unseenMs(beganMs))
      incoming.deadline = Deadline.at(clock, beganMs + ms)
      const newcomer = newcomerOf(incoming)
      if (pressure.lackingMs(newcomer, beganMs) === undefined) return undefined
      // A queue is this instance's own. What the work itself takes, it takes everywhere.
      return toldMs < pressure.aloneMs(newcomer.operation, beganMs) ? hopeless() : crowded()
    },
  }
}

/** Returns the request's deadline in ms, and records which public client the request is for. */
function acceptDeadlineMs(incoming: Incoming, policy: PublicPolicy): number {
  const { headers } = incoming.request
  if (incoming.publicAddress === undefined) {
    incoming.client = readPublicClient(headers[header.client])
    return readDeadlineMs(headers)
  }
  const ms = Math.min(readDeadlineMs(headers, policy.timeoutMs), policy.timeoutMs)
  const id = publicClientId(accountOf(incoming))
  incoming.client = { id, hasShortDeadline: ms < policy.timeoutMs }
  return ms
}

/** Gives the caller an answer when the deadline has passed, whatever the work below still does. */
export function timeout({ site, gate }: Entrance): Step {
  return {
    // A handler that ignores its signal cannot be stopped, but nobody waits for it longer than this; its
    // transaction has the same deadline.
    within: (incoming, rest) => {
      const { trace, deadline: until, criticality, rank, client, beganMs, request } = incoming
      gate.promise(until)
      const giveUp = (): HoldfastError => {
        const reason = tooLate(until.atMs - beganMs)
        rest.turnAway(reason)
        return reason
      }
      const timed = new TimedSignal({ reason: giveUp }, request.abort ?? request)
      // Who has left before is turned away, too: else his place in the gate would be taken by what hangs below.
      const onTime = (): void => (timed.aborted ? void giveUp() : timed.onTime())
      incoming.timed = timed.bound(timerAt(site.world, until.atMs, { onTime }))
      incoming.rest = rest
      const work = workOf(incoming)
      const context = { trace, deadline: until, criticality, rank, client, work }
      inContext(context, () => rest.goOn())
    },
    back: ({ timed }) => timed?.release(),
  }
}

function tooLate(ms: number): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXHAUSTED', {
    detail: `the handler did not end within the ${Math.round(ms)} ms that the caller waits`,
    effect: 'unknown',
  })
}

/**
 * Reads the body. Public and internal requests have separate limits on bodies that are still arriving, so slow
 * public clients cannot block internal calls. At the public limit, the address with the most uploads loses its oldest.
 */
export function body({ site }: Entrance): Step {
  const { clock } = site.world
  const publicUploads = new FairSlots<() => void>(SENDING_MAX)
  let internalUploads = 0
  const refusal = refusalOf('HF_OVERLOADED', {
    detail: `${SENDING_MAX} request bodies are still arriving, which is the limit`,
    advice: 'elsewhere',
  })
  const receiveInternal = (sent: Promise<unknown>): Promise<unknown> | typeof NO_SLOT => {
    if (internalUploads === SENDING_MAX) return NO_SLOT
    internalUploads += 1
    return sent.finally(() => {
      internalUploads -= 1
    })
  }
  const receivePublic = (sent: Promise<unknown>, account: string): Promise<unknown> => {
    const { promise: evicted, resolve } = Promise.withResolvers<typeof NO_SLOT>()
    const evict = (): void => resolve(NO_SLOT)
    publicUploads.add(account, evict)?.()
    return Promise.race([sent, evicted]).finally(() => publicUploads.delete(evict))
  }
  const wait = async (incoming: Incoming, sent: Promise<unknown>): Promise<Reply | undefined> => {
    const sinceMs = clock.monotonicMs()
    // A refusal cuts the body off, and that error is of no interest.
    sent.catch(() => {})
    try {
      const received = await (incoming.publicAddress === undefined
        ? receiveInternal(sent)
        : receivePublic(sent, accountOf(incoming)))
      return received === NO_SLOT ? refusal() : take(incoming, received)
    } finally {
      if (incoming.stay !== undefined) incoming.stay.uploadMs = clock.monotonicMs() - sinceMs
    }
  }
  return {
    pass: (incoming) => {
      const params = incoming.route.kind === 'operation' ? incoming.route.params : NO_PARAMS
      const sent = readInput(incoming.request, params)
      return sent instanceof Promise ? wait(incoming, sent) : take(incoming, sent)
    },
  }
}

const NO_SLOT = Symbol('no upload slot')

function take(incoming: Incoming, sent: unknown): undefined {
  incoming.sent = sent
}

/** Refuses an input that breaks the contract. */
export function input(): Step {
  return {
    pass: (incoming) => {
      const verdict = validate(askedIn(incoming).input, incoming.sent)
      if (verdict instanceof Promise) return verdict.then((later) => judge(incoming, later))
      return judge(incoming, verdict)
    },
  }
}

function judge(incoming: Incoming, verdict: Judgement<unknown>): undefined {
  if (verdict.issues === undefined) {
    incoming.input = verdict.value
    return undefined
  }
  throw new HoldfastError('HF_INPUT_INVALID', {
    detail: describeIssues(verdict.issues),
    particulars: publicIssues(verdict.issues),
    cause: verdict.cause,
  })
}

/** Finds the key of a keyed command. */
export function key(): Step {
  return {
    pass: (incoming) => {
      incoming.key = keyOf(incoming)
      return undefined
    },
  }
}

function keyOf(incoming: Incoming): string | undefined {
  const asked = askedIn(incoming)
  const rule = asked.kind === 'query' ? undefined : asked.key
  if (rule === undefined) return undefined
  // Where the contract derives the key, a header cannot replace it: the effect is once per what it says.
  return rule === 'from-caller'
    ? readKey(incoming.request.headers[header.key])
    : derivedKey(rule, incoming.input)
}
