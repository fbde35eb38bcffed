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
  /** The peers store it, but do not schedule by it. */
  readonly tenant?: string | undefined
}

/** Called at the start of each job, which waits for the result before it does anything else. */
export type OnStarted = (payload: Payload) => Promise<void> | undefined

/** How a variant differs from no-op jobs in a tuned queue, on a direct connection to a local server. */
export interface Variant {
  readonly hasPooler?: boolean
  /** Added to each round trip. */
  readonly delayMs?: number
  /** Added to each flush of PostgreSQL's log. Concurrent commits share a flush, as they do on a slow disk. */
  readonly commitMs?: number
  /** Whether each job inserts one shipment, exactly once. */
  readonly writesRow?: boolean
  /** Whether each queue has its default settings. */
  readonly usesDefaults?: boolean
  /** With `large and small`, the backlog belongs to the tenant `large`, and single jobs to `small`. */
  readonly tenants?: 'one per job' | 'large and small'
  /** Whether a backlog has only the first of the types. */
  readonly hasOneType?: boolean
  /** If it is set, the subjects are ordered work with this many keys, and no other queue takes part. */
  readonly keys?: number
  /** Whether Holdfast keeps a finished job for only 30 seconds. */
  readonly hasShortRetention?: boolean
}

/** What a producer or a worker connects to, and what its jobs do. */
export interface Settings extends Variant {
  readonly subject: string
  /** The URL of PostgreSQL, which may lead through a pooler or a proxy. */
  readonly url: string
  /** The URL for setting up and checking the database. */
  readonly directUrl: string
  /** Set if `url` leads to a pooler. */
  readonly listenUrl: string | undefined
  readonly redisUrl: string | undefined
  readonly isDelayed: boolean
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
  startWorker(settings: Settings, onStarted: OnStarted): Promise<unknown>
}

/** Returns the types that a backlog has. */
export function backlogTypes({ hasOneType }: Variant): readonly string[] {
  return hasOneType ? TYPES.slice(0, 1) : TYPES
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
  if (subject.startsWith('ordered')) return (await import('./ordered.ts')).ordered
  if (subject.startsWith('holdfast')) return (await import('./holdfast.ts')).holdfast
  return loadPeer('queues.js', 'libraries', subject)
}
