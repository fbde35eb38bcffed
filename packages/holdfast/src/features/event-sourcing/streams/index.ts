/**
 * Event-sourced streams: their storage, snapshots and erasure.
 */
export { decodeEvent, EVENT_COLUMNS, type EventRow, type StoredEvent } from './stored-event.ts'
export { bindStreamReader, bindStreamWriter } from './access.ts'
export { Writer as StreamTransactionWriter } from './writer.ts'
export { listStreams, showEvents, showState } from './operations.ts'
export { parsePosition, streamIdOf } from './position.ts'
export { placeStream } from './placement.ts'
export { reportSavepoints } from './savepoints.ts'
export { STREAM_OPERATIONS, type StreamResults } from './admin-operations.ts'
export { STREAM_MIGRATIONS } from './tables.ts'
