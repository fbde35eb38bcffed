/**
 * Refuses the declarations that would give incomplete results in a sharded service.
 */
import type { Contract } from '../../../calls/model/contract.ts'
import { invalidDeclaration } from '../../../core/model/options.ts'
import { type Projection, projectionLabel } from '../../event-sourcing/declarations/projection.ts'
import type { Sharding } from './sharding-options.ts'
import { isHistoryQuery } from '../../event-sourcing/declarations/stream-history.ts'

interface Features {
  readonly contract: Contract
  readonly db: { readonly sharding?: Sharding }
  readonly projections: readonly Projection[]
  readonly followers: readonly { readonly name: string }[]
}

/** Checks that a sharded service uses only what works across shards. @throws HF_DECLARATION_INVALID */
export function assertShardable(where: string, service: Features): void {
  const { sharding } = service.db
  if (sharding === undefined) return
  const problems = [
    ...service.followers.map(
      ({ name }) =>
        `a sharded service cannot have the follower '${name}'. Use a subscription, or follow the stream in an unsharded service`,
    ),
    ...Object.entries(service.contract['~contract'].operations)
      .filter(([, operation]) => isHistoryQuery(operation))
      .map(
        ([name]) =>
          `a sharded service cannot offer '${name}', because a streamHistory query reads one database. Let other services subscribe`,
      ),
    ...service.projections.flatMap((each) =>
      each.tables
        .filter((table) => !Object.hasOwn(sharding.tables, table))
        .map(
          (table) =>
            `the table ${table} of the projection ${projectionLabel(each)} must be in the \`tables\` of sharded(), so that its rows move with their streams`,
        ),
    ),
  ]
  if (problems.length > 0) throw invalidDeclaration(where, problems.join('; '))
}
