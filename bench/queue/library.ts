/** The interface that every job queue implements for `enqueue`, `drain` and `job-latency`. */
import type { Pool, PoolClient } from 'pg'
import { loadPeer } from '../method/peers.ts'

/** The job types. Jobs are spread evenly over them. */
export const TYPES: readonly string[] = Array.from({ length: 30 }, (_, index) => `type${index}`)

/** The size of each worker's connection pool, as Graphile Worker recommends it. */
export const WORKER_POOL_SIZE = 25

/** The input of every job. `sentMs` is the `machineMs` at which the enqueue was called. */
export interface Payload {
  readonly orderId: string
  readonly sentMs: number
}

/** What a producer or a worker connects to, and what its jobs do. */
export interface Settings {
  readonly subject: string
  /** The URL of PostgreSQL, which may lead through a pooler or a proxy. */
  readonly url: string
  /** The URL for setting up and checking the database. */
  readonly directUrl: string
  /** Set if `url` leads to a pooler. */
  readonly listenUrl: string | undefined
  readonly redisUrl: string | undefined
  readonly isDelayed: boolean
  /** Whether each job inserts one shipment, exactly once. Otherwise jobs do nothing. */
  readonly writesRow: boolean
}

/** The part of a queue that runs in a web process. */
export interface Producer {
  /** False if `enqueue` ignores the client, so that an order needs no explicit transaction. */
  readonly isTransactional: boolean
  enqueue(client: PoolClient, type: string, payload: Payload): Promise<unknown>
  enqueueMany(client: PoolClient, type: string, payloads: readonly Payload[]): Promise<unknown>
  /** Whether the completion of any job has not been stored yet. */
  hasUnfinished(): Promise<boolean>
  /** Missing if the queue does not keep finished jobs. */
  deleteFinished?(): Promise<unknown>
}

/** A job queue under test. */
export interface Library {
  /** Also creates the queue's tables. `direct` connects to `settings.directUrl`. */
  startProducer(settings: Settings, direct: Pool): Promise<Producer>
  /** Each job calls `onStarted` before it does anything else. */
  startWorker(settings: Settings, onStarted: (payload: Payload) => void): Promise<unknown>
}

/** Reads a monotonic clock that all processes of the machine share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** The baseline of `enqueue`: the same transaction without a job. */
const noJob: Library = {
  startProducer: async () => ({
    isTransactional: true,
    enqueue: async () => {},
    enqueueMany: async () => {},
    hasUnfinished: async () => false,
  }),
  startWorker: async () => {},
}

/** Imports only the code under test, in production mode. */
export async function loadLibrary(subject: string): Promise<Library> {
  process.env['NODE_ENV'] = 'production'
  if (subject === 'no job') return noJob
  if (subject.startsWith('holdfast')) return (await import('./holdfast.ts')).holdfast
  return loadPeer('queues.js', 'libraries', subject)
}
