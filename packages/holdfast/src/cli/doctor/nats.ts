/**
 * Checks that the JetStream streams of a service have a quorum.
 */
import { inspectNats } from '../../adapters/index.ts'
import type { Config } from '../../host/index.ts'
import { defaultBrokerPrefix, listBrokerUsers } from '../../events/index.ts'
import type { System } from '../../model/index.ts'
import { fail, fromError, pass, unknown, type Verdict } from './check.ts'

/** Uses the service's own credentials, which may be limited to its edges. */
export async function checkNats(
  system: System,
  service: string,
  { servers, replicas }: NonNullable<Config['nats']>,
): Promise<Verdict> {
  const user = listBrokerUsers(system).find(({ name }) => name === service)
  const edges = [...(user?.produces ?? []), ...(user?.consumes ?? [])].map(({ name }) => name)
  let state: Awaited<ReturnType<typeof inspectNats>>
  try {
    state = await inspectNats({ servers, service, prefix: defaultBrokerPrefix(system), edges })
  } catch (error) {
    return fromError(error, 'fail')
  }
  const existing = state.streams.filter((each) => each.replicas > 0)
  const different = existing.find((each) => each.replicas !== replicas)
  if (different !== undefined) {
    return fail(
      `the stream ${different.name} has ${different.replicas} replicas, but ${replicas} are configured`,
      'Change the stream with `nats stream edit --replicas`, or correct HOLDFAST_NATS_REPLICAS.',
    )
  }
  const degraded = existing.find(({ current }) => current < replicas)
  if (degraded !== undefined) {
    const quorum = degraded.current > replicas / 2 ? 'still has a quorum' : 'has no quorum'
    return fail(
      `the stream ${degraded.name} ${quorum}: ${degraded.current} of ${replicas} replicas are up to date`,
      'Start the missing NATS servers, and wait until they have caught up.',
    )
  }
  const missing = state.streams.find((each) => each.replicas === 0)
  if (missing === undefined)
    return pass(`NATS ${state.version}; all replicas of ${edges.length} streams are up to date`)
  return unknown(
    `JetStream responds, but the stream ${missing.name} does not exist`,
    'Start the service, which creates it. Streams with a custom prefix are not checked.',
  )
}
