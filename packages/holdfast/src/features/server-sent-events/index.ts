/**
 * Server-sent events (ADR 0090).
 *
 * `push.ts` appends events to channels in a handler's transaction. `channel-events.ts` and
 * `job-events.ts` produce the body of one connection, and `watcher.ts` polls for all of them.
 */
export { serverSentEventsFeature } from './feature.ts'
