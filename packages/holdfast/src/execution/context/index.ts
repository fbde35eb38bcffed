/**
 * The dependencies of one running service, which the layers above this one share.
 */
export type { Credentials, PublicOptions, ServiceContext } from './service-context.ts'
export type { AccessMode, ServiceHooks } from './service-context.ts'
export { lazyFunction, lazyObject } from './lazy.ts'
export { type Role, runsBackground, runsJob, servesRequests } from './role.ts'
export { throwUnlisted, useOf } from './use.ts'
export type { KeyBinding, Placement, RoutingTarget, Shard, ShardRouter } from './shards.ts'
export type {
  Access,
  DeliveredEvent,
  Delivery,
  WriteScope,
  WriteScopePart,
} from './handler-hooks.ts'
export type { ReadRequest, ReplicaRouter } from './replicas.ts'
export type { BufferedEvent, DeliveryTime, PendingEvent } from './pending-event.ts'
export { type EventRoute, type EventStreamRequest, FINAL_EVENT_ID } from './handler-hooks.ts'
export type { FormPart } from './multipart.ts'
