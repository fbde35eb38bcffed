/**
 * The dependencies of one running service, which the layers above this one share.
 */
export type { Credentials, PublicOptions, ServiceContext } from './service-context.ts'
export type { AccessMode } from './service-context.ts'
export { type BucketScope, NO_SAGAS, type SagaAccess, type SagaEvent } from './saga-access.ts'
export { throwUnlisted, useOf } from './use.ts'
export type { Placement, RoutingTarget, Shard, ShardRouter } from './shards.ts'
export type { Operator } from './operator.ts'
