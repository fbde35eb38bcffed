/**
 * The client of a process that runs services or a worker. It uses their pools.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { distributionOf } from '../db/distribution.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { refreshOverrides } from '../operate/overrides/watcher.ts'
import { sharesTables } from '../../services/model/worker-system.ts'
import type { System } from '../../services/model/system.ts'
import { DatabaseCalls } from './database-calls.ts'
import type { Subject } from './client-backend.ts'
import { createHoldfast, type Holdfast, serviceOfSubject } from './client.ts'

/** Returns the client for the running services. It leaves about half of each pool to the work that they run. */
export function createHostedClient(system: System, contexts: readonly ServiceContext[]): Holdfast {
  const running = contexts.map((context) => {
    const poolSize = context.database.share?.poolSize ?? 1
    return { context, calls: new DatabaseCalls(context.database, Math.ceil(poolSize / 2)) }
  })
  const find = (subject: Subject): (typeof running)[number] => {
    const name = serviceOfSubject(system, subject)
    const found = running.find(({ context }) => context.service.name === name)
    if (found !== undefined && found.context.shards === undefined) return found
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `service '${name}' ${found ? 'is sharded' : 'does not run in this process'}`,
      fix: 'Call one of its commands, which can start the work.',
    })
  }
  return createHoldfast({
    system,
    transact: (subject, work) => find(subject).calls.transact(work),
    autocommit: (subject, work) => work(find(subject).calls.autocommit),
    async withDatabase(work) {
      const context = contexts.find(({ service }) => sharesTables(service)) ?? contexts[0]
      if (context !== undefined && distributionOf(context.service.db) === undefined)
        return work(context.database)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: '`respondOnce` needs a service in this process that does not run on Citus',
        fix: 'Move the route into a command with an idempotency key.',
      })
    },
    onOverride: (subject) => refreshOverrides(find(subject).context),
    onTelemetry: (subject, event) => find(subject).context.onTelemetry(event),
  })
}
