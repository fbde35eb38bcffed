/**
 * What a service itself adds to the worker of each of its databases: its checks, its tenant's role and its replicas.
 */
import type { ServiceContext, ServiceHooks } from '../context/service-context.ts'
import type { Extension } from '../../core/worker/extension.ts'
import { distributionOf } from '../context/distribution.ts'
import { verifyLinearizable } from '../server/linearizable.ts'
import { confineToTenant, verifyTenancy } from '../auth/tenancy.ts'
import { verifyKeyScopes } from '../server/verify-key-scopes.ts'
import { purgeQuotas } from '../../core/db/rate-limit-store.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { verifyEncryption } from './verify-encryption.ts'

/** Returns the extension of a service. `verifyDurability` checks that the database provides what it declares. */
export function ownExtension(
  verifyDurability: (context: ServiceContext) => Promise<void>,
): Extension<ServiceContext> {
  return {
    attach(context) {
      const { service, database, replicas } = context
      const distribution = distributionOf(service.db)
      return {
        hooks: hooksOf(context),
        async beforeMigrations() {
          verifyRole(context)
          verifyEncryption(context)
          if (distribution !== undefined)
            await distribution.verifyService(service, database, replicas !== undefined)
          verifyLinearizable(service, database)
          await verifyDurability(context)
        },
        async afterMigrations() {
          await verifyTenancy(service, database)
          if (distribution !== undefined) await distribution.verifyTenantRole(service, database)
        },
        async beforeStart() {
          await verifyKeyScopes(service, database)
          await replicas?.start()
        },
        close: async () => replicas?.close(),
      }
    },
  }
}

/** Returns the hooks for a service's tenancy and its quota. */
export function hooksOf({
  service,
  database,
}: Pick<ServiceContext, 'service' | 'database'>): ServiceHooks {
  const tenancy: ServiceHooks = {
    confinesToTenant: true,
    guardExecutor: (_executor, tx, _access, principal) => confineToTenant(service, tx, principal),
  }
  return {
    ...(service.tenancy !== undefined && tenancy),
    ...(service.quota?.scope === 'global' && { purge: () => purgeQuotas(database) }),
  }
}

function verifyRole({ role = 'all', database, service }: ServiceContext): void {
  if (role === 'all' || !database.exclusive) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `HOLDFAST_ROLE leaves work to other processes, but they cannot open the embedded database of '${service.name}'`,
    fix: 'Unset HOLDFAST_ROLE, or set DATABASE_URL to a PostgreSQL server.',
  })
}
