/**
 * Refuses a release from which `tenancy` would hide stored streams.
 *
 * The tenant is part of a stream's key. After `tenancy` is turned on or off, a handler would find an existing stream
 * empty, and would begin it again.
 *
 * Invariants:
 *   tenantless-streams-are-listed: With `tenancy`, only a kind of stream that is in `withoutTenant` has streams
 *     without a tenant.
 *   tenants-streams-need-tenancy: A service without `tenancy` does not start if a tenant has one of its streams.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Stream } from '../declarations/stream.ts'
import { invalidUse } from './arguments.ts'
import type { StreamKey } from './stored-event.ts'

/** Selects those of the kinds $1 that have a stream whose tenant meets the condition. */
const selectKinds = (condition: string): string => `
  select name
  from unnest($1::text[]) as name,
    lateral (select from hf.stream where stream = name and ${condition} limit 1) as found`

/** Checks the stored streams against the service's `tenancy`. @throws HF_CONFIG_INVALID (effect none) */
export async function assertNoHiddenStreams({ service, database }: ServiceContext): Promise<void> {
  const hasTenancy = service.tenancy !== undefined
  const names = service.streams.filter((each) => !isListed(service, each)).map(({ name }) => name)
  if (names.length === 0) return
  const text = selectKinds(hasTenancy ? `tenant = ''` : `tenant > ''`)
  const [hidden] = (await database.query<{ name: string }>(text, [names])).rows
  if (hidden === undefined) return
  const subject = `service '${service.name}' has streams '${hidden.name}'`
  if (!hasTenancy) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${subject} that belong to tenants, and would find them empty without \`tenancy\``,
      fix: "Restore the service's `tenancy` option.",
    })
  }
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${subject} without a tenant, which every tenant would find empty`,
    fix:
      'Assign them to their tenants, as "Event sourcing" in docs/services/reference/experimental.md describes. ' +
      `If they belong to no tenant, add 'stream:${hidden.name}' to tenancy.withoutTenant.`,
  })
}

/** Keeps a handler from storing a stream that would prevent the next start. @throws HF_STREAM_INVALID (effect none) */
export function assertMayAppend(service: Service, { stream, tenant }: StreamKey): void {
  if (service.tenancy === undefined || tenant !== '' || isListed(service, stream)) return
  throw invalidUse(
    stream,
    `to append without a tenant, add 'stream:${stream.name}' to tenancy.withoutTenant`,
  )
}

function isListed({ tenancy }: Service, { name }: Stream): boolean {
  return tenancy?.withoutTenant?.includes(`stream:${name}`) === true
}
