/**
 * Derives the principal that the handler of a topic's message acts for. The message cannot state one.
 */
import { withTimeout } from '../../core/base/async/with-timeout.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Deadline } from '../../core/base/time/deadline.ts'
import { encodePrincipal, receivePrincipal } from '../../core/runtime/principal.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { openExecutor } from '../../core/transaction/application-executor.ts'
import type { Principal } from '../../core/model/principal.ts'
import type { RowMode } from '../../core/model/executor.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import type { Envelope } from '../../core/events/envelope/envelope.ts'
import { decodeTopicEnvelope, isTopicEnvelope } from './topic-envelope.ts'
import type { TopicReader } from '../../core/events/consumer/topic-reader.ts'
import { acrossTenants } from '../../services/auth/tenancy.ts'

/** Returns the reader with which a service's consumer handles the messages of topics. */
export function topicReaderOf(serviceContext: ServiceContext): TopicReader {
  return {
    decode: (sent, { event }) =>
      isTopicEnvelope(sent, event) ? decodeTopicEnvelope(sent, event) : undefined,
    derivePrincipal: (subscription, event, deadline) =>
      deriveTopicPrincipal({ serviceContext, deadline }, subscription, event),
  }
}

/** @throws HF_HANDLER_FAILED (effect none) if the result is invalid, or the error of the subscription's function. */
export async function deriveTopicPrincipal(
  {
    serviceContext,
    deadline,
  }: { readonly serviceContext: ServiceContext; readonly deadline: Deadline },
  subscription: Subscription,
  event: unknown,
): Promise<Principal | undefined> {
  const { contract, tenancy } = serviceContext.service
  const name = `${subscription.event.contract}.${subscription.event.name}`
  // The shard key can depend on the principal.
  const scope = acrossTenants(serviceContext.shards?.unsharded ?? serviceContext)
  const share = { operation: name, kind: 'events' } as const
  const query = async (
    text: string,
    params?: readonly unknown[],
    rowMode?: RowMode,
  ): Promise<unknown> =>
    scope.database.transaction(
      { timeoutMs: deadline.remainingMs(), readOnly: true, share },
      async (tx) => openExecutor(scope, tx, undefined, 'read-only').query(text, params, rowMode),
    )
  // The function was declared for this topic's payload.
  const derived = await within(
    serviceContext,
    deadline,
    subscription.principal?.({ event: copyForAttempt(event), db: { query } } as never),
  )
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_HANDLER_FAILED', {
      detail: `the principal of ${name} ${problem}`,
      fix: "Correct the subscription's `principal`.",
    })
  const needsTenant = tenancy !== undefined && tenancy.withoutTenant?.includes(name) !== true
  if (needsTenant && !Reflect.get(Object(derived), 'tenant')) throw invalid('has no tenant')
  const schema = contract['~contract'].principal
  if (derived === undefined || schema === undefined) return undefined
  const parsed = await receivePrincipal(schema, encodePrincipal(Object(derived)))
  if ('principal' in parsed) return parsed.principal
  throw invalid(`is invalid: ${parsed.problem}`)
}

/** Returns the principal under which a topic's message waits, if one can be derived in time. It never rejects. */
export async function findTopicPrincipal(
  { serviceContext, deadline }: Parameters<typeof deriveTopicPrincipal>[0],
  envelope: Envelope,
): Promise<Principal | undefined> {
  const subscription = serviceContext.service.subscriptions.find(
    ({ event }) => `${event.contract}.${event.name}` === envelope.event,
  )
  if (subscription?.principal === undefined || deadline.hasPassed()) return undefined
  if (!isTopicEnvelope(envelope, subscription.event)) return undefined
  try {
    const { event } = await within(
      serviceContext,
      deadline,
      decodeTopicEnvelope(envelope, subscription.event),
    )
    return await deriveTopicPrincipal({ serviceContext, deadline }, subscription, event)
  } catch {
    // The message's own attempts report this error.
    return undefined
  }
}

function within<T>(
  { world }: ServiceContext,
  deadline: Deadline,
  work: T | Promise<T>,
): Promise<T> {
  const detail = 'the deadline passed before the principal was derived'
  const createError = (): Error => new HoldfastError('HF_DEADLINE_EXPIRED', { detail })
  return withTimeout(world.timers, deadline.remainingMs(), work, createError)
}
