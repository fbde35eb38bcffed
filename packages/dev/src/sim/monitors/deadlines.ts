/**
 * A deadline only shrinks along a path: whoever is asked has less time than who asks him has left.
 *
 * Intuition: a callee that works for longer than its caller waits works for nobody. What was asked within
 * the work for a request has that request's trace, so both deadlines are seen on the wire; and both are
 * measured on one clock, that of the service in the middle, so that skew and drift do not count.
 *
 * Invariants:
 *   D1. Of several requests of one trace at one process, the one with the most time left is the caller.
 *   D2. Whoever has no caller in sight (a client, a job) is not judged.
 *   D3. Nor is a question whose answer is kept: it is asked for all who want to know, and has the time of its
 *       edge.
 */
import { header, type System, EVENTS_PATH } from 'holdfast/internal'
import { operationAt } from '../shrink/operations.ts'
import { declaredBetween } from './declared-edges.ts'
import {
  asked,
  type Breach,
  callHeaders,
  edgeOf,
  type Monitor,
  nowMsOf,
  type Party,
  remember,
  serviceOf,
  type Sight,
} from './observed-message.ts'

/** A caller counts whole milliseconds. */
const ROUNDING_MS = 1

const TRACE_OF_EVENT = /"traceparent":"00-([0-9a-f]{32})-/g

const utf8 = new TextDecoder()

/** Watches the deadlines on all arrows. */
export class Deadlines implements Monitor {
  /** Until when the callers of each trace wait, on the clock of the process that works for them. */
  readonly #untilMs = new WeakMap<Party, Map<string, number>>()
  readonly #systems: readonly System[]

  /** `systems`: all versions that run. */
  constructor(systems: readonly System[]) {
    this.#systems = systems
  }

  served({ request }: Sight, by: Party): void {
    const leftMs = leftMsOf(request) ?? Infinity
    const known = this.#untilMs.get(by) ?? new Map<string, number>()
    this.#untilMs.set(by, known)
    for (const trace of tracesOf(request)) {
      remember(known, trace, Math.max(known.get(trace) ?? 0, nowMsOf(by) + leftMs))
    }
  }

  sent(sight: Sight): Breach | undefined {
    const { from, request } = sight
    const leftMs = leftMsOf(request)
    const traceId = traceIdOf(request)
    if (leftMs === undefined || traceId === undefined || request.path === EVENTS_PATH)
      return undefined
    const untilMs = this.#untilMs.get(from)?.get(traceId)
    if (untilMs === undefined) return undefined
    const callerLeftMs = untilMs - nowMsOf(from)
    if (leftMs <= callerLeftMs + ROUNDING_MS || this.#isKept(sight)) return undefined
    return {
      edge: edgeOf(sight),
      sentence: 'no deadline outlives that of the caller',
      detail: `${edgeOf(sight)} gives ${asked(sight)} ${leftMs} ms, but who asked ${from.process.service} waits only ${Math.max(0, callerLeftMs).toFixed(0)} ms more`,
    }
  }

  /** True if the service that asks keeps answers to this. */
  #isKept(sight: Sight): boolean {
    const [from, to] = [sight.from.process.service, serviceOf(sight)]
    return this.#systems.some((system) => {
      const name = operationAt(system, to, sight.request)?.name
      const declared = declaredBetween(system, from, to).flat()
      return declared.some(
        ({ operation, policy }) => operation.name === name && policy.cache !== undefined,
      )
    })
  }
}

function leftMsOf(request: Sight['request']): number | undefined {
  const ms = Number(callHeaders(request)[header.deadline])
  return ms > 0 ? ms : undefined
}

/** The trace of a call; of a delivery, also that of each event in its body, where there are several. */
function tracesOf({ path, headers, body }: Sight['request']): readonly string[] {
  const inBody = path === EVENTS_PATH ? utf8.decode(body).matchAll(TRACE_OF_EVENT) : []
  const traceIds = Array.from(inBody, ([, traceId = '']) => traceId)
  const traceId = traceIdOf({ headers })
  return traceId === undefined ? traceIds : [traceId, ...traceIds]
}

/** Where it stands in the header. Nothing is checked: of what is no trace nobody hears again. */
function traceIdOf({ headers }: Pick<Sight['request'], 'headers'>): string | undefined {
  return headers[header.traceparent]?.slice(3, 35)
}
