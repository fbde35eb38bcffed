/**
 * Builds the `streams` object of a handler. Its functions act for the current operation, wherever
 * they are called.
 */
import type { Transaction } from '../../../core/db/database.ts'
import type { HistoryRequest } from '../declarations/stream-history.ts'
import type { Stream } from '../declarations/stream.ts'
import type { StreamFeed, StreamReader, StreamWriter } from '../declarations/stream-client.ts'
import { captureContext } from '../../../core/telemetry/context.ts'
import { readFeed } from './feed.ts'
import type { StreamScope } from './placement.ts'
import { Reader } from './reader.ts'
import type { Writer } from './writer.ts'

/** The run-time form of a `streams` object. Its types were checked where it is used. */
export type StreamMethods<Interface> = {
  readonly [K in keyof Interface]: (...args: never) => Promise<unknown>
}

/** Returns the `streams` object of a query. */
export function bindStreamReader(
  scope: StreamScope,
  tx: Transaction,
): StreamMethods<StreamReader & StreamFeed> {
  const { service, shards, bucket } = scope
  const bind = captureContext()
  // A query without a bucket is a scatter-gather query.
  const reader = new Reader(bucket === undefined ? (shards?.unsharded ?? scope) : scope, tx)
  return {
    read: bind(reader.read.bind(reader)),
    history: bind(reader.history.bind(reader)),
    feed: bind((stream: Stream, request: HistoryRequest) => readFeed(service, tx, stream, request)),
  }
}

/** Returns the `streams` object of a read-write transaction. `track` receives each operation. */
export function bindStreamWriter(
  writer: Writer,
  track: <T>(operation: Promise<T>) => Promise<T>,
): StreamMethods<StreamWriter> {
  const bind = captureContext()
  const tracked = <Args extends unknown[]>(method: (...args: Args) => Promise<unknown>) =>
    bind((...args: Args) => track(method(...args)))
  return {
    read: tracked((...args: Parameters<Reader['read']>) => writer.read((r) => r.read(...args))),
    history: tracked((...args: Parameters<Reader['history']>) =>
      writer.read((reader) => reader.history(...args)),
    ),
    load: tracked(writer.load.bind(writer)),
    append: tracked(writer.append.bind(writer)),
    erase: tracked(writer.erase.bind(writer)),
  }
}
