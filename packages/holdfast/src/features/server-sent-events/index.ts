/**
 * Server-sent events (ADR 0090).
 *
 * `push.ts` appends events to channels in a handler's transaction. `channel-events.ts`, `job-events.ts`
 * and `workflow-events.ts` produce the body of one connection, and `watcher.ts` polls for all of them.
 */
export { serverSentEventsFeature } from './feature.ts'
