/**
 * The only imports of the core from the layers above it. They are all types, so they are gone at run time.
 *
 * A job, a workflow or a subscription can also be listed in a service, and its context then has more members. The
 * declarations are the same in both places, so their types name these members. Hooks add them at run time.
 */

/** `call`, and the step `w.call`. */
export type { Call } from '../../calls/model/call.ts'
export type { CallerInput, CallerOutput } from '../../calls/model/contract.ts'
export type { EdgeOperation } from '../../calls/model/edge.ts'
/** `push`, `streams` and `projections` in a transaction. */
export type { Push } from '../../calls/model/streamed-output.ts'
export type { ProjectionReader } from '../../extensions/event-sourcing/declarations/projection.ts'
export type { StreamWriter } from '../../extensions/event-sourcing/declarations/stream-client.ts'
/** The database for which a job is declared decides whether it needs `shardBy`. */
export type { Sharding } from '../../extensions/sharding/declarations/sharding-options.ts'
