/**
 * The outputs that are not one JSON document: downloads (docs/services/files.md) and
 * server-sent events (docs/services/live-updates.md).
 */
import type { PointInTime } from '../../core/base/time/point-in-time.ts'
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import type { JobReference, JobSnapshot } from '../../core/model/jobs/job-client.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import { type InputOf, type Schema, voidSchema } from '../../core/model/schema.ts'
import type { Sendable } from '../../core/model/sendable.ts'
import type { WorkflowReference } from '../../core/model/workflows/workflow-client.ts'
import { TRANSFER_MS_MAX } from './upload.ts'

/** How the response of an operation is streamed. */
export type Streaming =
  | {
      readonly kind: 'download'
      readonly contentType: string | undefined
      readonly timeoutMs: number
    }
  | { readonly kind: 'events' }
  | { readonly kind: 'raw' }

/** The result of `download` or `serverSentEvents`. `query` and `command` unwrap it. */
export interface StreamedOutput<
  Kind = Streaming['kind'],
  S extends Schema = Schema,
> extends Schema {
  readonly '~streaming': Streaming & { readonly kind: Kind }
  readonly '~schema': S
}

/** Options for `download`. */
export interface DownloadOptions {
  /** Such as `'text/csv; charset=utf-8'`. @defaultValue the handler chooses */
  readonly contentType?: string
  /** The time until the client must have received everything, at most 6 hours. @defaultValue '1h' */
  readonly timeout?: Duration
}

/**
 * Declares the output of a query as bytes of any type. Its handler returns a `Download`. The query
 * needs a public route, and other services cannot call it.
 *
 * @throws HF_DECLARATION_INVALID if an option is invalid.
 */
export function download(options: DownloadOptions = {}): StreamedOutput<'download'> {
  assertKnownOptions('download', options, ['contentType', 'timeout'])
  const { contentType, timeout = '1h' } = options
  const timeoutMs = durationMs(timeout)
  if (timeoutMs > TRANSFER_MS_MAX)
    throw invalidDeclaration('download', 'timeout can be at most 6 hours')
  return {
    ...voidSchema,
    '~schema': voidSchema,
    '~streaming': { kind: 'download', contentType, timeoutMs },
  }
}

/** Text is sent as UTF-8. Streams of Node.js and of the web are async iterables. */
export type Chunks = AsyncIterable<Uint8Array | string>

/** A part of a file. Both offsets are inclusive, as for `createReadStream` and in HTTP. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

/** What the handler of a `download` returns. */
export interface Download<Context> {
  /**
   * A function is called after the handler's transaction has ended, and is read only as fast as the
   * client receives. If it fails after its first chunk, the connection is cut. If it reads `range` from its
   * context and that is defined, it must return only those bytes. Otherwise Holdfast skips the others.
   */
  readonly body: Uint8Array | string | ((context: Context) => Chunks | Promise<Chunks>)
  /** @defaultValue that of the contract, or `application/octet-stream` */
  readonly contentType?: string
  /** Makes a browser save the file under this name. @defaultValue the browser may display it */
  readonly fileName?: string
  /** The whole size. `Range` needs it, and a body with another size fails. @defaultValue unknown for a function */
  readonly size?: number
  /** Identifies the content for conditional requests, with or without quotes. @defaultValue a hash, and none for a function */
  readonly etag?: string
  /** Answers `If-Modified-Since`, to the second. @defaultValue none */
  readonly lastModified?: PointInTime
}

/**
 * Declares an output as server-sent events that match a schema. Other services cannot call the operation.
 *
 * A query needs a `GET` route, and its handler returns `{ channel }`, `watchJob(…)` or `watchWorkflow(…)`.
 * A command returns `watchWorkflow(…)`. It needs an idempotency key, because a client reconnects by repeating it.
 *
 * @see https://html.spec.whatwg.org/multipage/server-sent-events.html
 */
export function serverSentEvents<S extends Schema>(event: S): StreamedOutput<'events', S> {
  return { ...voidSchema, '~schema': event, '~streaming': { kind: 'events' } }
}

/**
 * Names a sequence of events within one route and one tenant, such as a user's ID. In a sharded
 * service it is the shard key, or an array that starts with it.
 */
export type Channel = string | readonly [string, ...string[]]

/** The result of `watchJob`. */
export interface JobWatch<Event> {
  readonly job: JobReference
  readonly id: string
  readonly toEvent: (snapshot: JobSnapshot<never>) => Event
}

/** The result of `watchWorkflow` without a function. A command stores it as its response. */
export interface WorkflowWatch<Chunk> {
  readonly workflow: WorkflowReference<never, unknown, unknown, Chunk>
  readonly id: string
  readonly toEvent?: undefined
}

/** The result of `watchWorkflow` with a function. */
export interface MappedWorkflowWatch<Event> {
  readonly workflow: WorkflowReference
  readonly id: string
  readonly toEvent: (chunk: never) => Event
}

/** What the handler of a query with `serverSentEvents` returns. */
export type EventSelection<Event = unknown> =
  | { readonly channel: Channel }
  | JobWatch<Event>
  | WorkflowWatch<Event>
  | MappedWorkflowWatch<Event>

/**
 * Sends an event with the state of a job now and after it changes, and ends when the job does. States
 * that follow each other quickly are skipped, but never the last.
 */
export function watchJob<Result, const Event>(
  job: JobReference<never, Result>,
  id: string,
  toEvent: (snapshot: JobSnapshot<Result>) => Event,
): JobWatch<Event> {
  return { job, id, toEvent }
}

/**
 * Sends each chunk of a run's output as an event, from the first one on. A `reload` event tells the client to discard
 * what it has, and the chunks then start again. The last event is `end`, with the run's status.
 *
 * @param toEvent - Only a query can pass it, because the repeat of a command does not run its handler.
 */
export function watchWorkflow<Chunk>(
  workflow: WorkflowReference<never, unknown, unknown, Chunk>,
  id: string,
): WorkflowWatch<Chunk>
export function watchWorkflow<Chunk, const Event>(
  workflow: WorkflowReference<never, unknown, unknown, Chunk>,
  id: string,
  toEvent: (chunk: Chunk) => Event,
): MappedWorkflowWatch<Event>
export function watchWorkflow(
  workflow: WorkflowReference,
  id: string,
  toEvent?: (chunk: never) => unknown,
): EventSelection {
  return toEvent === undefined ? { workflow, id } : { workflow, id, toEvent }
}

/** The type of the events that an operation sends, or `never`. */
export type PushedEvent<Op> = Op extends { readonly output: StreamedOutput<'events', infer S> }
  ? Sendable<InputOf<S>>
  : never

/** One function for each query with `serverSentEvents`, as in `push.notifications(userId, event)`. */
export type Push<C> = {
  readonly [
    K in keyof C & string as C[K] extends {
      readonly kind: 'query'
      readonly output: StreamedOutput<'events'>
    }
      ? K
      : never
  ]: (channel: Channel, event: PushedEvent<C[K]>) => void
}

declare module '../../core/model/handler.ts' {
  interface TransactionContext<C, Tx> {
    /** Sends a server-sent event of at most 16 KiB to a channel's clients, if the transaction commits. */
    readonly push: Push<C>
  }
}

/** Returns the fields of an operation for its declared output. */
export function unwrapOutput(output: Schema | StreamedOutput): {
  readonly output: Schema
  readonly streaming?: Streaming
} {
  return '~streaming' in output
    ? { output: output['~schema'], streaming: output['~streaming'] }
    : { output }
}
