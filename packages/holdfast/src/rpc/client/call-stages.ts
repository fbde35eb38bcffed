/**
 * The stages of a call that happen once, whatever number of attempts it takes.
 */
import type { Deadline } from '../../time/index.ts'
import { type Code, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import { type CallOptions, describeIssues } from '../../model/index.ts'
import { childTrace, currentContext, type PublicClient } from '../../telemetry/index.ts'
import { type Abort, uuid } from '../../world/index.ts'
import {
  type Arrow,
  type Ending,
  type Failed,
  failed,
  failedBy,
  Outgoing,
  type Step,
} from './types.ts'
import { lower, rankOf } from '../protocol/criticality.ts'
import { chosenKey, derivedKey } from '../protocol/idempotency-key.ts'
import { publicIssues } from '../../serialization/index.ts'
import { inputPreparer, parseFallback, type PreparedInput } from './values.ts'

/**
 * What a service keeps of its caller's time when it calls somebody itself. Whatever came of that, it still
 * has to say so: a fallback that is ready when nobody waits for it any more helps nobody, and where the
 * advice not to retry comes too late, each hop above a silent callee asks again.
 */
export const KEPT_SHARE = 0.1

/** The least of it, in ms: a round trip between two machines. */
export const KEPT_MS_MIN = 2

/** Begins a call: its trace, and its deadline, the edge's or what is left of the caller's. */
export function begin(
  { caller, reference }: Arrow,
  given: unknown,
  options: CallOptions,
  abort: Abort | undefined,
): Outgoing {
  const { clock, random } = caller.world
  const { deadlineMs, edge } = reference.policy
  const around = currentContext()
  const beganMs = clock.monotonicMs()
  const givenMs = around?.deadline === undefined ? deadlineMs : lentMs(around.deadline, beganMs)
  return new Outgoing({
    input: given,
    options,
    abort,
    trace: childTrace(random, around?.trace),
    beganMs,
    untilMs: beganMs + Math.min(deadlineMs, givenMs),
    criticality: lower(edge.criticality, around?.criticality),
    rank: options.user === undefined ? around?.rank : rankOf(options.user, clock.wallMs()),
    client: givenMs < deadlineMs ? around?.client : withFullDeadline(around?.client),
  })
}

/** Returns the client for a call that has its edge's whole deadline, whatever the client asked for. */
export function withFullDeadline(client: PublicClient | undefined): PublicClient | undefined {
  return client?.hasShortDeadline === true ? { ...client, hasShortDeadline: false } : client
}

/** What is left of the caller's own deadline for those whom it calls, in ms. */
function lentMs({ atMs }: Deadline, nowMs: number): number {
  const leftMs = atMs - nowMs
  return leftMs - Math.max(KEPT_MS_MIN, leftMs * KEPT_SHARE)
}

/** States how the call ended, where somebody listens. */
export function fact({ caller, name }: Arrow): Step | undefined {
  const { observe } = caller
  if (observe === undefined) return undefined
  return {
    back: (call, ending, nowMs) => {
      if (ending === undefined) return undefined
      observe({
        fact: 'called',
        service: caller.name,
        edge: name,
        ended: ending.kind,
        code: codeOf(ending),
        degraded: ending.kind === 'done' ? ending.degraded : undefined,
        attempts: ending.attempts,
        tookMs: nowMs - call.beganMs,
        traceId: call.trace.traceId,
      })
      return undefined
    },
  }
}

function codeOf(ending: Ending): Code | undefined {
  if ('error' in ending) return ending.error.code
  return ending.kind === 'done' ? ending.insteadOf : undefined
}

/** Refuses an edge that the service does not declare. */
export function declared(arrow: Arrow): Step | undefined {
  const { caller, reference, name } = arrow
  if (caller.declares(reference)) return undefined
  const detail = `'${caller.name}' does not list the edge of ${name} in \`uses\``
  return { out: (call) => failed(arrow, call, 'HF_CALL_UNDECLARED', { detail }) }
}

/** Captures the input, and rejects one that breaks the contract or cannot be serialized. */
export function input(arrow: Arrow): Step {
  const prepare = inputPreparer(arrow)
  const check = (call: Outgoing, verdict: PreparedInput): Ending | undefined => {
    if (verdict.issues !== undefined) {
      return failed(arrow, call, 'HF_INPUT_INVALID', {
        detail: describeIssues(verdict.issues),
        particulars: publicIssues(verdict.issues),
        cause: verdict.cause,
      })
    }
    call.input = verdict.sent
    call.validated = verdict.parsed
    return undefined
  }
  return {
    out: (call) => {
      const verdict = prepare(call.input)
      if (verdict instanceof Promise) return verdict.then((later) => check(call, later))
      return check(call, verdict)
    },
  }
}

/** Answers with the declared value where the callee did not; a refusal is an answer and stays one. */
export function fallback(arrow: Arrow): Step | undefined {
  const { policy } = arrow.reference
  if (policy.fallback === undefined) return undefined
  const { value } = policy.fallback
  return {
    back: (call, ending) =>
      ending !== undefined && 'error' in ending && !isMistake(ending)
        ? degraded(arrow, call, ending, value)
        : undefined,
  }
}

/** True where the caller is wrong: a fallback or an old answer would only hide it. */
export function isMistake(ending: Failed): boolean {
  const { code } = ending.error
  return code === 'HF_CALL_DENIED' || code.startsWith('HF_KEY_') || code === 'HF_INPUT_INVALID'
}

async function degraded(
  arrow: Arrow,
  call: Outgoing,
  ending: Failed,
  value: unknown,
): Promise<Ending> {
  const verdict = await parseFallback(arrow, value)
  if (verdict.issues === undefined) {
    return {
      kind: 'done',
      value: verdict.value,
      degraded: 'fallback',
      insteadOf: ending.error.code,
      attempts: ending.attempts,
    }
  }
  return failed(arrow, call, 'HF_DECLARATION_INVALID', {
    detail: `the fallback breaks the contract: ${describeIssues(verdict.issues)}`,
    effect: ending.error.effect,
    cause: ending.error,
  })
}

/** Refuses to begin what nobody can wait for. */
export function deadline(arrow: Arrow): Step {
  const { clock } = arrow.caller.world
  return {
    out: (call) => {
      // Read again: to check a large input takes time, which no attempt has any more.
      call.nowMs = clock.monotonicMs()
      const remainingMs = Math.max(0, call.untilMs - call.nowMs)
      // A millisecond is what the wire can say; with less the callee would have to be asked for 0.
      if (remainingMs >= 1) return undefined
      return failed(arrow, call, 'HF_DEADLINE_EXHAUSTED', {
        detail: `${remainingMs.toFixed(1)} ms were left, a call needs at least 1 ms`,
      })
    },
  }
}

/** Gives a keyed command its key: derived from the input, chosen by the caller, or fresh for the call. */
export function key(arrow: Arrow): Step {
  return {
    out: (call) => {
      try {
        call.key = mint(arrow, call)
        return undefined
      } catch (error) {
        if (isHoldfastError(error)) return failedBy(arrow, call, error)
        throw error
      }
    },
  }
}

function mint({ caller, reference }: Arrow, { validated, options }: Outgoing): string | undefined {
  const rule = reference.operation.kind === 'query' ? undefined : reference.operation.key
  if (rule === 'from-caller') {
    const { clock, random } = caller.world
    return options.key === undefined ? uuid(random, clock.wallMs()) : chosenKey(options.key)
  }
  if (options.key !== undefined) {
    throw new HoldfastError('HF_KEY_INVALID', {
      detail: `a key was given, but the contract ${rule === undefined ? 'has none' : 'derives it'}`,
      fix: "Leave the key out, or declare `key: 'from-caller'`.",
    })
  }
  return rule === undefined ? undefined : derivedKey(rule, validated)
}
