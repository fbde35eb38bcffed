/**
 * `holdfast/event-sourcing`: streams of events, and their projections (docs/services/event-sourcing.md).
 */
export {
  type DeclaredEvent,
  type NewEvent,
  type RecordedEvent,
  type SnapshotOptions,
  stream,
  type Stream,
  type StreamOptions,
} from './extensions/event-sourcing/declarations/stream.ts'
export {
  follow,
  type Follower,
  type FollowerContext,
  type FollowerOptions,
} from './extensions/event-sourcing/declarations/follower.ts'
export {
  type HistoryEntry,
  type HistoryPage,
  type HistoryPosition,
  type HistoryQuery,
  type HistoryRequest,
  streamHistory,
} from './extensions/event-sourcing/declarations/stream-history.ts'
export type {
  StreamFeed,
  StreamHistory,
  StreamReader,
  StreamState,
  StreamWriter,
  VersionConflict,
} from './extensions/event-sourcing/declarations/stream-client.ts'
export {
  projection,
  type Projection,
  type ProjectionContext,
  type ProjectionOptions,
  type ProjectionReader,
} from './extensions/event-sourcing/declarations/projection.ts'
