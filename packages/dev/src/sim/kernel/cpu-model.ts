/**
 * CPU model: assigns a CPU cost to requests and handlers, so that a simulated service can be
 * overloaded.
 *
 * Simulated events take no time, so a process could otherwise serve any number of requests
 * instantly. A process with a CPU cost has one CPU. Accepting a request and running a handler each
 * occupy it for a while, and the process's other events queue in the meantime, as in the Node.js
 * event loop.
 *
 * Invariants:
 *   free-work-takes-no-time: Work with no cost takes no time and does not change a run.
 *   cpu-work-runs-in-order: A process does one piece of work at a time, and queued work runs in order.
 */
import {
  durationMs,
  isTemporalDuration,
  type Duration,
  type Handler,
  type Service,
} from 'holdfast/internal'

/** The CPU time that a service's work takes. A single duration is the cost of a handler. */
export type Cost =
  | Duration
  | {
      /**
       * The cost of accepting a request, even if it is then rejected.
       *
       * @defaultValue 5% of `handler`
       */
      readonly request?: Duration
      /**
       * The cost of running one command, query or event handler. An unmodified program pays it once
       * per request.
       */
      readonly handler: Duration
    }

/** A CPU cost in microseconds. */
export interface CpuCost {
  readonly requestUs: number
  readonly handlerUs: number
}

/** The cost of work that takes no time. */
export const ZERO_CPU_COST: CpuCost = { requestUs: 0, handlerUs: 0 }

/**
 * The default cost of accepting a request, as a fraction of the handler's cost. It is small because
 * accepting a request only parses it.
 */
const REQUEST_COST_RATIO = 0.05

/**
 * Converts a cost to microseconds. The simulator cannot see the handlers of an unmodified program,
 * so each of its requests is charged both costs.
 */
export function resolveCpuCost(cost: Cost | undefined, kind: 'service' | 'program'): CpuCost {
  if (cost === undefined) return ZERO_CPU_COST
  const { handler, request } =
    typeof cost !== 'object' || isTemporalDuration(cost) ? { handler: cost } : cost
  const handlerUs = durationMs(handler) * 1_000
  const requestUs =
    request === undefined ? handlerUs * REQUEST_COST_RATIO : durationMs(request) * 1_000
  if (kind === 'service') return { requestUs, handlerUs }
  return { requestUs: requestUs + handlerUs, handlerUs: 0 }
}

/** Returns a copy of the service whose handlers occupy the CPU before they run. */
export function withCpuCost(service: Service, occupy: () => Promise<void>): Service {
  const handlers = Object.entries(service.handlers).map(
    ([name, handler]) => [name, wrapHandler(occupy, handler)] as const,
  )
  return {
    ...service,
    handlers: Object.fromEntries(handlers),
    subscriptions: service.subscriptions.map((each) => ({
      ...each,
      handler: wrapHandler(occupy, each.handler),
    })),
  }
}

function wrapHandler<Subject, Context, Result>(
  occupy: () => Promise<void>,
  handler: Handler<Subject, Context, Result>,
): Handler<Subject, Context, Result> {
  const { prepare, run } = handler
  if (handler.isPrepareOnly === true)
    return { ...handler, prepare: (context) => occupy().then(() => prepare?.(context)) }
  return {
    ...handler,
    run: async (context) => {
      await occupy()
      return run(context)
    },
  }
}
