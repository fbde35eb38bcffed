/**
 * `holdfast/event-sourcing`: streams of events, and their projections (docs/build/event-sourcing.md).
 */
export {
  type DeclaredEvent,
  type NewEvent,
  type RecordedEvent,
  type SnapshotOptions,
  stream,
  type Stream,
  type StreamOptions,
} from './model/event-sourcing/stream.ts'
export {
  follow,
  type Follower,
  type FollowerContext,
  type FollowerOptions,
} from './model/event-sourcing/follower.ts'
export {
  type HistoryEntry,
  type HistoryPage,
  type HistoryPosition,
  type HistoryQuery,
  type HistoryRequest,
  streamHistory,
} from './model/event-sourcing/stream-history.ts'
export type {
  StreamFeed,
  StreamHistory,
  StreamReader,
  StreamState,
  StreamWriter,
  VersionConflict,
} from './model/event-sourcing/stream-client.ts'
export {
  projection,
  type Projection,
  type ProjectionContext,
  type ProjectionOptions,
  type ProjectionReader,
} from './model/event-sourcing/projection.ts'
