/**
 * Appends the chunks that steps write to a run's output stream.
 *
 * Invariants:
 *   chunks-commit-in-order: Only the attempt that owns the run writes, one batch at a time, so the chunks commit in the
 *     order of their numbers.
 *   chunks-precede-the-result: A step's chunks are saved before its result. A step that runs again deletes them in the
 *     save that starts it.
 *   result-needs-all-chunks: The result is saved only if the database has all of the step's chunks. After a failover
 *     has lost some, the step runs again.
 *   unsaved-output-is-bounded: `write` cannot make a step wait, so it throws if the run has too many bytes that are not
 *     saved yet. Those are held as UTF-8 outside the heap, and each statement sends a bounded part of them.
 *   refused-chunk-fails-the-attempt: If a chunk is refused, the step's attempt fails even if it catches the error.
 */
import { queryByIndex } from '../db/planner-settings.ts'
import { StoredValues } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { reportError } from '../telemetry/report-error.ts'
import type { Lease } from '../queue/kind.ts'
import { measureBytes, type Serialized } from '../model/serialization/serialize.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { CYCLE_MAX } from './journal-size.ts'
import { withShortLockWaits } from '../jobs/lock-waits.ts'
import { encrypt, placeOf } from '../encryption/values.ts'
import { earlierEndSql } from './output-sql.ts'

const BATCH_MS = 50

/**
 * While a run is watched, a batch follows the previous one after this time for each of its chunks, up to `BATCH_MS`.
 * The tokens of a model are therefore sent at once, and a faster writer still causes few commits.
 */
const WATCHED_CHUNK_MS = 5

const CHUNKS_MAX = CYCLE_MAX.chunks
const CHUNK_BYTES_MAX = 16_384
const UNSAVED_BYTES_MAX = 67_108_864

/** A chunk counts this many times while an asynchronous schema checks it, because the heap holds several copies. */
const VALIDATING_WEIGHT = 4

/** The chunk that crosses this limit is included in the statement. */
const STATEMENT_BYTES_MAX = 524_288

const CHUNK = 'a chunk of the output'

const { invalidValue, serializeNow } = new StoredValues('HF_WORKFLOW_INVALID', CHUNK_BYTES_MAX)

/** Selects the number of the last chunk of the run $1. */
const SELECT_LAST =
  'select coalesce(max(number), 0) as last from hf.workflow_output where run = $1::uuid'

/** An encrypted chunk is bound to its index in the whole stream, which continues after this one. */
const SELECT_EARLIER_END = `select ${earlierEndSql('$1::uuid')} as last`

/** Counts the chunks of the current cycle of the run $1. */
const COUNT =
  'select count(*)::int as count from hf.workflow_output where run = $1::uuid and number > 0'

/**
 * Appends a batch of chunks, and fails unless the attempt still owns the run.
 *
 * - $1, $2, $3: the name, the tenant and the ID of the run's row.
 * - $4: the owner of the lease.
 * - $5: the number of the last chunk before the batch.
 * - $6, $7: the step and the JSON text of each chunk.
 */
const APPEND = `
  with held as materialized (
    -- Lock the run if the attempt still owns it, so that no other worker takes it over meanwhile
    -- (chunks-commit-in-order).
    select
    from hf.job
    where (name, tenant, id) = ($1, $2, $3::uuid)
      and owner = $4
      and not is_canceled
    for share
  ),
  appended as (
    -- Store the chunks. They exist already if this batch is repeated after a lost response.
    insert into hf.workflow_output (run, number, step, data)
    select $3::uuid, $5::int + place, step, data
    from held, unnest($6::text[], $7::text[]) with ordinality as given(step, data, place)
    on conflict do nothing
  )
  select hf.assert_job_held(exists (select from held))`

/** The stream of one attempt of a step. */
export interface StepOutput {
  readonly write: (chunk: unknown) => void
  /**
   * Resolves when its chunks are saved, and rejects if one is not. Later chunks are not saved. That is reported as an
   * error if the function `hasReturned`, because no other attempt then writes them.
   */
  close(hasReturned: boolean): Promise<void>
  /** The number of chunks that it has written. */
  count(): number
}

interface Chunk {
  readonly step: string
  /** The JSON text (unsaved-output-is-bounded). */
  readonly data: Buffer
}

interface Batch {
  readonly chunks: Chunk[]
  readonly saved: PromiseWithResolvers<void>
  cancelTimer: () => void
}

/** What a writer needs from its attempt. */
export interface OutputOptions {
  readonly runtime: Runtime
  readonly workflow: Workflow
  readonly lease: Lease
  /** Repeats a write while the database is unavailable. */
  readonly persist: <T>(write: () => Promise<T>) => Promise<T>
  readonly isWatched: () => boolean
  readonly onSaved: () => void
}

/** The output stream of one attempt of a run. */
export class OutputWriter {
  readonly #options: OutputOptions
  #batch: Batch | undefined
  #writing: Promise<void> = Promise.resolve()
  #last: number | undefined
  #earlierEnd: number | undefined
  #unsavedBytes = 0
  #flushedMs = -Infinity

  constructor(options: OutputOptions) {
    this.#options = options
  }

  open(step: string): StepOutput {
    const { output, name } = this.#options.workflow
    let count = 0
    // The chunks of an asynchronous schema join their batches in the order of the calls.
    let added: Promise<unknown> | undefined
    let refusal: { readonly error: unknown } | undefined
    const batches = new Set<Batch>()
    let state: 'open' | 'returned' | 'closed' = 'open'
    const refuse = (error: unknown): void => void (refusal ??= { error })
    let hasOverflowed = false
    const add = ({ text = 'null' }: Serialized): void => {
      if (!hasOverflowed) batches.add(this.#add({ step, data: Buffer.from(text) }))
    }
    const addLater = (serialized: Serialized | Promise<Serialized>, bytes: number): void => {
      this.#unsavedBytes += bytes
      added = Promise.all([serialized, added])
        .then(([result]) => add(result))
        .finally(() => (this.#unsavedBytes -= bytes))
      added.catch(refuse)
    }
    return {
      write: (chunk) => {
        if (output === undefined)
          throw invalidValue(`'${name}' needs an \`output\` schema to write`)
        if (state === 'returned') {
          state = 'closed'
          reportError(this.#options.runtime, `write the output of ${name}`, lateChunk(step))
        }
        if (state === 'closed') return
        if ((count += 1) > CHUNKS_MAX || this.#unsavedBytes >= UNSAVED_BYTES_MAX) {
          const error = count > CHUNKS_MAX ? tooManyChunks() : tooManyUnsavedBytes()
          refuse(error)
          // The attempt has failed, so its backlog must neither delay that error nor hold up the other steps.
          if (!hasOverflowed) this.#withdraw(step)
          hasOverflowed = true
          throw error
        }
        if (refusal !== undefined) return
        try {
          const serialized = serializeNow(output, chunk, CHUNK)
          if (added === undefined && !(serialized instanceof Promise)) add(serialized)
          else addLater(serialized, VALIDATING_WEIGHT * measureBytes(output, chunk, 'stored'))
        } catch (error) {
          // `close` throws it, because `write` is often called from a callback that cannot handle an error.
          refuse(error)
        }
      },
      count: () => count,
      close: async (hasReturned) => {
        state = hasReturned ? 'returned' : 'closed'
        if (count === 0) return
        await added?.catch(refuse)
        this.#flush()
        await Promise.all([...batches].map(({ saved }) => saved.promise))
        if (refusal !== undefined) throw refusal.error
      },
    }
  }

  #add(chunk: Chunk): Batch {
    this.#batch ??= this.#startBatch()
    this.#batch.chunks.push(chunk)
    this.#unsavedBytes += chunk.data.length
    return this.#batch
  }

  #startBatch(): Batch {
    const { runtime, isWatched } = this.#options
    const { timers } = runtime.world
    const batch: Batch = {
      chunks: [],
      saved: Promise.withResolvers(),
      cancelTimer: isWatched()
        ? timers.after(0, () => this.#flushWhenDue(batch))
        : timers.after(BATCH_MS, () => this.#flush()),
    }
    return batch
  }

  /** Sends the chunks of a watched run as soon as `WATCHED_CHUNK_MS` allows. */
  #flushWhenDue(batch: Batch): void {
    const { clock, timers } = this.#options.runtime.world
    const pauseMs = Math.min(BATCH_MS, batch.chunks.length * WATCHED_CHUNK_MS)
    const waitMs = this.#flushedMs + pauseMs - clock.monotonicMs()
    if (waitMs > 0) batch.cancelTimer = timers.after(waitMs, () => this.#flushWhenDue(batch))
    else this.#flush()
  }

  /** Removes a step's chunks from the batch that has not been sent. */
  #withdraw(step: string): void {
    const chunks = this.#batch?.chunks ?? []
    for (const chunk of chunks.splice(0)) {
      if (chunk.step === step) this.#release([chunk])
      else chunks.push(chunk)
    }
  }

  /** Writes the current batch as soon as the previous one has been written. Until then, chunks keep joining it. */
  #flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    batch.cancelTimer()
    this.#flushedMs = this.#options.runtime.world.clock.monotonicMs()
    batch.saved.promise.catch(() => undefined)
    this.#writing = this.#writing.then(async () => {
      if (this.#batch !== batch) return
      this.#batch = undefined
      return this.#save(batch.chunks).then(batch.saved.resolve, batch.saved.reject)
    })
  }

  /** Saves the chunks and empties the list, which frees them although their steps still refer to the batch. */
  async #save(chunks: Chunk[]): Promise<void> {
    try {
      while (chunks.length > 0) {
        const count = countForStatement(chunks)
        await this.#append(chunks.slice(0, count))
        this.#release(chunks.splice(0, count))
      }
    } finally {
      this.#release(chunks.splice(0))
    }
  }

  #release(chunks: readonly Chunk[]): void {
    for (const { data } of chunks) this.#unsavedBytes -= data.length
  }

  async #append(chunks: readonly Chunk[]): Promise<void> {
    const { runtime, lease, persist, onSaved } = this.#options
    const { name, tenant, id, owner } = lease
    const database = withShortLockWaits(runtime.database)
    const query = <Row>(text: string, ...params: unknown[]) =>
      persist(() => queryByIndex<Row>(database, { text, params, isPlannedOnce: true }))
    const last = this.#last ?? (await query<{ last: number }>(SELECT_LAST, id)).rows[0]?.last ?? 0
    if (last + chunks.length > CHUNKS_MAX) {
      // The chunks that a step has replaced have used numbers, but do not count.
      const stored = (await query<{ count: number }>(COUNT, id)).rows[0]?.count ?? 0
      if (stored + chunks.length > CHUNKS_MAX) throw tooManyChunks()
    }
    if (runtime.keyring?.isEncrypting === true)
      this.#earlierEnd ??= (await query<{ last: number }>(SELECT_EARLIER_END, id)).rows[0]?.last
    this.#last = last + chunks.length
    const steps = chunks.map(({ step }) => step)
    const before = last + (this.#earlierEnd ?? 0)
    const place = placeOf(runtime.keyring, lease)
    const texts = chunks.map(({ data }, at) =>
      encrypt(place, `chunk ${before + at + 1}`, data.toString()),
    )
    await query(APPEND, name, tenant, id, owner, last, steps, texts)
    onSaved()
  }
}

/** Returns how many of the first chunks one statement sends. */
function countForStatement(chunks: readonly Chunk[]): number {
  let bytes = 0
  const crossing = chunks.findIndex(({ data }) => (bytes += data.length) >= STATEMENT_BYTES_MAX)
  return crossing === -1 ? chunks.length : crossing + 1
}

function tooManyChunks(): Error {
  return invalidValue(`a run can write ${CHUNKS_MAX} chunks in a cycle. Write larger ones`)
}

function lateChunk(step: string): Error {
  return invalidValue(
    `step '${step}' has called \`write\` after it returned, so that output is not saved`,
    {
      fix: 'Await the end of the stream before the step returns.',
    },
  )
}

function tooManyUnsavedBytes(): Error {
  return invalidValue(
    `the run has ${UNSAVED_BYTES_MAX} bytes of output that are not saved yet, which is the limit`,
    { fix: "Divide the output among consecutive steps. A step's chunks are saved before it ends." },
  )
}
