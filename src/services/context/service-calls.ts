/**
 * The outgoing calls of a service, and those of its background work.
 */
import type { ServiceContext } from './service-context.ts'
import { type CallFactory, createCallFactory } from '../../calls/client/client.ts'
import { type EdgeOperation, edgeOperations } from '../../calls/model/edge.ts'
import { isThirdParty } from '../model/foreign-service.ts'
import type { PositionToken } from '../../calls/positions/token.ts'
import { PositionSession } from '../../calls/positions/session.ts'
import { hasReadYourWrites } from '../../calls/model/freshness.ts'
import { backgroundReceipts, isReadYourWrites } from '../../calls/client/positions.ts'
import type { Calls, SaveReceipts } from '../../core/runtime/calls.ts'
import { TimedSignal } from '../../core/base/world/wait.ts'
import { HeldCalls } from '../../calls/client/held-calls.ts'
import { PausedWork } from '../../calls/client/paused-work.ts'
import type { Call } from '../../calls/model/call.ts'
import { withInternalOptions } from '../../calls/client/internal-options.ts'
import { toSchemaInput } from '../../core/model/serialization/validate.ts'
import { ReceiptSet } from '../../calls/positions/receipts.ts'
import type { Claim } from '../../core/transaction/inbox.ts'

/** Creates the call factory of a service. */
export function createServiceCallFactory(serviceContext: ServiceContext): CallFactory {
  const { service, system, world, resolve, unreachable, onTelemetry, credentials } = serviceContext
  const declared = new Set(service.uses.flatMap((edge) => Object.values<unknown>(edge)))
  const declares = (reference: EdgeOperation): boolean => declared.has(reference)
  const isExternal = (target: string): boolean => isThirdParty(system, target)
  const hooks = unreachable === undefined ? {} : { unreachable }
  return createCallFactory({
    name: service.name,
    world,
    resolve,
    ...hooks,
    onTelemetry,
    tracer: serviceContext.tracer,
    declares,
    isExternal,
    credentials,
    overrides: serviceContext.operatorOverrides,
    inheritsPrincipal: true,
    initialToken: backgroundTokenOf(serviceContext),
  })
}

/**
 * Returns the token with which event handlers, workflow steps, schedules and leaders begin. It requires
 * the `latest` position of every service, which includes whatever caused the work. A token stored with
 * the work could be forged or lost, and would then fail every retry.
 */
export function backgroundTokenOf(
  serviceContext: Pick<ServiceContext, 'service' | 'system'>,
): PositionToken {
  const session = new PositionSession()
  session.setLatest(servicesWithPositions(serviceContext))
  return session.token
}

/** Lists the services whose reads depend on a position. */
export function servicesWithPositions({
  service,
  system,
}: Pick<ServiceContext, 'service' | 'system'>): readonly string[] {
  const declared = system.services.filter(({ contract }) => hasReadYourWrites(contract))
  const called = service.uses.flatMap(edgeOperations).filter(isReadYourWrites)
  // The direct callees come last, because a full token keeps its last entries.
  return [...declared.map(({ name }) => name), ...called.map(({ target }) => target)]
}

/**
 * Lets jobs, steps and subscriptions call through `factory`. Their parallel calls take turns under an override, and
 * work whose call is paused waits until the pause has ended.
 */
export function backgroundCalls(
  { work, world, operatorOverrides }: ServiceContext,
  factory: CallFactory,
): Calls {
  const paused = new PausedWork(operatorOverrides, world.clock)
  const bind = (
    abort: TimedSignal,
    save: SaveReceipts | undefined,
    claim?: Claim,
    held?: HeldCalls,
  ): Call => {
    if (work.receipts === undefined || save === undefined)
      return factory.bind(abort, undefined, claim, held)
    const receipts = backgroundReceipts(world.clock)
    return withSavedReceipts(factory.bind(abort, { receipts }, claim, held), receipts, save)
  }
  return {
    assertMayStart: (repeatable) => paused.assertMayStart(repeatable),
    bind(abort, repeatable, save) {
      paused.assertMayStart(repeatable)
      return bind(abort, save, repeatable, new HeldCalls((pause) => paused.add(repeatable, pause)))
    },
    send(abort, step, save) {
      const { json, idempotencyKey } = step
      // It is an element of `Work.callable`, which `service-work.ts` has taken from the service's edges.
      const operation = step.operation as EdgeOperation
      // The callee compares the JSON with that of the first attempt, which may predate this schema.
      const options = withInternalOptions(idempotencyKey === undefined ? {} : { idempotencyKey }, {
        isKeyGenerated: true,
        stored: { json: json() },
      })
      return bind(abort, save).outcome(
        operation,
        toSchemaInput(operation.operation.input, json()),
        options,
      )
    },
  }
}

/** A receipt is stored before the call that has returned it resolves. */
function withSavedReceipts(call: Call, receipts: ReceiptSet, save: SaveReceipts): Call {
  let saved = receipts.all
  const saveAfter = async <T>(result: Promise<T>): Promise<T> => {
    await result.catch(() => undefined)
    const { all } = receipts
    const added = all.filter((each) => !saved.includes(each))
    if (added.length > 0) await save(added)
    saved = all
    return result
  }
  const outcome: Call['outcome'] = (...args) => saveAfter(call.outcome(...args))
  const plain = <Op>(...args: Parameters<typeof call<Op>>) => saveAfter(call(...args))
  return Object.assign(plain, { outcome })
}
