/**
 * The server stages that enforce operator overrides on requests.
 */
import { enterOverrides, leaveOverrides } from '../../core/runtime/active-overrides.ts'
import { accountNameOf } from '../../core/telemetry/context.ts'
import { problemReply } from '../../core/http/problem-details.ts'
import {
  callerOf,
  type Interceptor,
  operationNameOf,
  operationOf,
  type RequestContext,
  type ServerContext,
} from './types.ts'

/** Rejects a request for which an override has no room, unless it is a webhook. */
export function overrides(server: ServerContext): Interceptor | undefined {
  return createStage(server, (incoming) => !isWebhook(incoming))
}

/** Rejects a webhook for which an override has no room. */
export function webhookOverrides(server: ServerContext): Interceptor | undefined {
  const operations = Object.values(server.serviceContext.service.contract['~contract'].operations)
  const hasWebhooks = operations.some(
    (each) => each.kind === 'command' && each.http?.webhook !== undefined,
  )
  return hasWebhooks ? createStage(server, isWebhook) : undefined
}

function isWebhook(incoming: RequestContext): boolean {
  return operationOf(incoming).http?.webhook !== undefined
}

function createStage(
  { serviceContext }: ServerContext,
  isChecked: (incoming: RequestContext) => boolean,
): Interceptor | undefined {
  const { operatorOverrides: all, service, world } = serviceContext
  if (all === undefined) return undefined
  return {
    onRequest: (incoming) => {
      if (all.isEmpty || !isChecked(incoming)) return undefined
      const nowMs = world.clock.monotonicMs()
      const targets = [service.name, operationNameOf(incoming)]
      const callers = [callerOf(incoming), incoming.publicAddress]
      incoming.overrides = all.find(nowMs, targets, accountNameOf(incoming.principal), callers)
      // A public client chooses its own trace, so it cannot borrow from the rate.
      const borrower = callers[0] === 'public' ? undefined : incoming.trace.traceId
      const full = enterOverrides(incoming.overrides, nowMs, borrower)
      if (full === undefined) return undefined
      // Turning everyone away is an outage, which counts against the service's objectives.
      const isForAll = full.stored.tenant === '' && ['', 'public'].includes(full.stored.caller)
      return problemReply(
        full.toError(isForAll ? 'HF_OVERRIDE_ACTIVE' : 'HF_CALLER_THROTTLED'),
        incoming.trace.traceId,
      )
    },
    onResponse: (incoming) => {
      if (incoming.overrides !== undefined && isChecked(incoming))
        leaveOverrides(incoming.overrides)
    },
  }
}
