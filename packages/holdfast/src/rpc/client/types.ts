/**
 * The words of the outgoing pipeline: an arrow, one call over it, and how the call ended.
 */
import { type Code, type Facts, HoldfastError } from '../../errors/index.ts'
import type { CallOptions, Criticality, EdgeOperation } from '../../model/index.ts'
import type { Observe, PublicClient, Trace } from '../../telemetry/index.ts'
import type {
  BreakerPermit,
  Draw,
  Endpoint,
  Hedge,
  OutcomeClass,
  UsualTime,
} from '../../policy/index.ts'
import type { Abort, WireResponse, World } from '../../world/index.ts'
import type { Redirects } from './external/redirect.ts'
import type { Address } from './request-target.ts'
import type { Circuits } from './breaker-registry.ts'
import type { Posted } from './send.ts'
import type { Neighbour } from './upstream.ts'
import { classOf } from './classify-outcome.ts'
import type { Degradation } from '../protocol/degraded.ts'
import type { Credentials } from '../../context/index.ts'

/** Where a callee is: the origin (`http://host:port`) of its one instance, or of each. */
export type Resolve = (target: string) => string | readonly string[]

/** Who calls: a service, or any program that uses an edge on its own. */
export interface Caller {
  readonly name: string
  readonly world: World
  /** @throws HF_CALL_NOT_SENT if the callee is unknown. */
  readonly resolve: Resolve
  /** Hears of a callee that could not be reached. */
  readonly unreachable?: (target: string) => void
  /** @defaultValue nobody listens, and no fact is made */
  readonly observe?: Observe | undefined
  /** True if the caller may use this operation of this edge. */
  readonly declares: (reference: EdgeOperation) => boolean
  /** True if the callee is not ours, so that only its own routes reach it. */
  readonly isForeign: (target: string) => boolean
  /** True if the operations are functions in this process, so that values are not serialized. */
  readonly isInProcess?: boolean
  /** Headers by which foreign services know who calls, by name. @defaultValue none */
  readonly credentials?: Credentials | undefined
}

/** One operation over one edge, as one caller uses it: made once, and kept between calls. */
export interface Arrow {
  readonly caller: Caller
  readonly reference: EdgeOperation
  /** `orders>payments.authorize`. */
  readonly name: string
  /** True if the contract makes a second attempt harmless: a query, or a command with a key. */
  readonly isRepeatable: boolean
  readonly draw: Draw
  /** What all operations of the edge share: budget, bulkhead, endpoints. */
  readonly neighbour: Neighbour
  readonly circuits: Circuits | undefined
  readonly hedge: Hedge | undefined
  /** How long the operation takes when it is answered. */
  readonly usual: UsualTime
}

/** What is known of a call when it begins, and the same for all its attempts. */
export interface Begun {
  readonly input: unknown
  readonly options: CallOptions
  /** Aborts when nobody waits for this any more: the caller's own caller left, or another attempt won. */
  readonly abort: Abort | undefined
  /** The call's own span: its id is the call's, and the spans of its attempts stand below it. */
  readonly trace: Trace
  readonly beganMs: number
  /** The moment after which nobody waits for the call. */
  readonly untilMs: number
  readonly criticality: Criticality
  /** Among the calls of that criticality, if somebody said for whom it is. */
  readonly rank: number | undefined
  /** The public client that the call is made for. `hasShortDeadline` is true only if its deadline limits this call. */
  readonly client: PublicClient | undefined
}

/**
 * One call on its way: one record, made once, with a place for whatever a stage finds out or must give
 * back. An attempt after the first has one of its own.
 */
export class Outgoing implements Begun {
  /** The caller's value, until the `input` stage replaces it with a copy of what is sent. */
  input: unknown
  readonly options: CallOptions
  readonly abort: Abort | undefined
  readonly trace: Trace
  readonly beganMs: number
  readonly untilMs: number
  readonly criticality: Criticality
  readonly rank: number | undefined
  readonly client: PublicClient | undefined
  /** When the clock was last read for this call: on its way out nobody reads it again without a wait. */
  nowMs: number
  /** The origins that this call was sent to, if there was a choice. One list for all attempts of a call. */
  tried: string[] | undefined
  /** The input as the schema reads it; the key is derived from this. */
  validated: unknown
  key: string | undefined
  /** The encoded request, if the callee is an external service. */
  address: Address | undefined
  /** 1 for the first; 0 before any. */
  attempt = 0
  attemptBeganMs: number
  /** When this attempt is given up; what is left of it is what the callee is told. */
  attemptUntilMs: number
  attemptMs = 0
  /** What the circuit gave, to be given back. */
  permit: BreakerPermit | undefined
  /** Where this attempt goes, if there was a choice. */
  endpoint: Endpoint | undefined
  /** When it was chosen: on the way back `nowMs` is later. Where there is no choice it costs nothing. */
  chosenMs: number | undefined
  origin = ''
  request: Posted | undefined
  response: WireResponse | undefined
  /** Set if an external service redirected this attempt. */
  redirects: Redirects | undefined
  /** Work on this side that goes on after the attempt was given up. It keeps its slot, and never rejects. */
  running: Promise<void> | undefined

  constructor(begun: Begun) {
    this.input = begun.input
    this.options = begun.options
    this.abort = begun.abort
    this.trace = begun.trace
    this.beganMs = begun.beganMs
    this.untilMs = begun.untilMs
    this.criticality = begun.criticality
    this.rank = begun.rank
    this.client = begun.client
    this.nowMs = begun.beganMs
    this.attemptBeganMs = begun.beganMs
    this.attemptUntilMs = begun.untilMs
  }

  /** Begins an attempt: with `nowMs` on the clock it has so many ms. */
  begins(attempt: number, nowMs: number, ms: number): this {
    this.attempt = attempt
    this.nowMs = nowMs
    this.attemptBeganMs = nowMs
    this.attemptUntilMs = nowMs + ms
    return this
  }

  #begun(): Begun {
    const { input, options, abort, trace, beganMs, untilMs, criticality, rank, client } = this
    return { input, options, abort, trace, beganMs, untilMs, criticality, rank, client }
  }

  /** The same call over again, as far as its input and its key: nothing was taken for it yet. */
  again(own: Partial<Begun>): Outgoing {
    const call = new Outgoing({ ...this.#begun(), ...own })
    call.validated = this.validated
    call.key = this.key
    call.address = this.address
    call.tried = this.tried
    return call
  }
}

/** The end of a call or an attempt without an answer. */
export interface Failed {
  readonly kind: 'unsent' | 'unknown'
  readonly error: HoldfastError
  readonly attempts: number
  /** What the failure means to those who decide about the next attempt. */
  readonly class: OutcomeClass
}

/** How a call ended, before its types are known again. */
export type Ending =
  | {
      readonly kind: 'done'
      readonly value: unknown
      /** How it is less than the callee would have said. */
      readonly degraded: Degradation | undefined
      /** What the callee failed with, if this was said in its place. */
      readonly insteadOf?: Code
      readonly attempts: number
    }
  | {
      readonly kind: 'refused'
      readonly refusal: { readonly code: string; readonly data: unknown }
      readonly attempts: number
    }
  | Failed

/** The whole way. How it ended is told by the same function, which spares a promise. */
export type Way = <T>(call: Outgoing, tell: Tell<T>) => Promise<T>

/** What is said of an ending. What it throws, the way rejects with. */
export type Tell<T> = (ending: Ending, reference: EdgeOperation) => T

/** The rest of the way. */
export type Next = (call: Outgoing) => Promise<Ending>

/** On the way out: `undefined` lets the call pass, an ending turns it round here. */
export type Out = (call: Outgoing) => Ending | undefined | Promise<Ending | undefined>

/**
 * On the way back, for each call that `out` let pass: what was taken is given back. An ending replaces
 * the one that came from below, which is `undefined` where a bug was thrown there. `nowMs` is when the
 * way back began, or its last wait was over.
 */
export type Back = (
  call: Outgoing,
  ending: Ending | undefined,
  nowMs: number,
) => Ending | undefined | Promise<Ending>

/** A door: passed on the way out, and again on the way back. */
export interface Door {
  readonly out?: Out
  readonly back?: Back
}

/** What asks the world. The walk waits for it: a stage that waited would make a promise of its own. */
export interface Asking {
  readonly ask: (call: Outgoing) => Promise<unknown>
  /** As `out`, with what was answered. */
  readonly heard: (call: Outgoing, answer: never) => Ending | undefined | Promise<Ending>
  /** The ending where nothing was answered, or `heard` threw. */
  readonly unheard: (call: Outgoing, error: unknown) => Ending
}

/** What a stage does with each call over one arrow. */
export type Step =
  | Door
  /** For what may ask the rest of the way once more when the call comes back. */
  | { readonly again: (next: Next) => Door }
  /** For what asks the rest of the way more than once at a time, or not in this call. */
  | { readonly around: (next: Next) => Next }
  | Asking

/** One place in the list. `why` says what breaks if it stood elsewhere. */
export interface Stage {
  readonly name: string
  readonly why: string
  /** Its numbers that no edge can change, for whoever wants to know why a call ended as it did. */
  readonly fixed?: Readonly<Record<string, number>>
  /** `undefined` where this arrow has no use for the stage. */
  readonly stage: (arrow: Arrow) => Step | undefined
}

/** What `failed` may be told beyond the facts of the error. */
interface FailedFacts extends Facts {
  /** @defaultValue what the code and the effect say */
  readonly class?: OutcomeClass
}

/** The ending of a call that failed: its effect decides between `unsent` and `unknown`. */
export function failed(
  arrow: Arrow,
  call: Pick<Outgoing, 'attempt'>,
  code: Code,
  { class: given, ...facts }: FailedFacts,
): Failed {
  const error = new HoldfastError(code, { ...facts, edge: arrow.name })
  return {
    kind: error.effect === 'none' ? 'unsent' : 'unknown',
    error,
    attempts: call.attempt,
    class: given ?? classOf(error.code, error.effect),
  }
}

/** The same for an error that was thrown: its code and effect stay, the edge is added. */
export function failedBy(
  arrow: Arrow,
  call: Pick<Outgoing, 'attempt'>,
  error: HoldfastError,
  more: Partial<FailedFacts> = {},
): Failed {
  const { code, detail, effect, fix, retryAfterMs, advice, particulars, response } = error
  return failed(arrow, call, code, {
    detail,
    effect,
    fix,
    advice,
    particulars,
    response,
    cause: error,
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    ...more,
  })
}

/** The ending of an attempt whose time is over. */
export function timedOut(arrow: Arrow, call: Outgoing, facts: Facts): Failed {
  return late(arrow, call, failed(arrow, call, 'HF_CALL_TIMEOUT', facts))
}

/** The ending of an attempt for lack of time, whoever says so. One that had too little speaks against nobody. */
export function late(arrow: Arrow, call: Outgoing, ending: Failed): Failed {
  const isHurried =
    ending.class === 'ambiguous' && arrow.usual.isMoreThan(call.attemptMs, call.attemptUntilMs)
  return isHurried ? { ...ending, class: 'hurried' } : ending
}

/** The class of any ending. */
export function classOfEnding(ending: Ending): OutcomeClass {
  return ending.kind === 'done' || ending.kind === 'refused' ? ending.kind : ending.class
}
