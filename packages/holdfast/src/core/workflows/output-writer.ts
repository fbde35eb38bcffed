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
 */
import { queryByIndex } from '../db/planner-settings.ts'
import { StoredValues } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { Lease } from '../queue/kind.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { withShortLockWaits } from '../jobs/lock-waits.ts'

const BATCH_MS = 50
const CHUNKS_MAX = 100_000

const { invalidValue, serializeBounded } = new StoredValues('HF_WORKFLOW_INVALID', 16 * 1024)

/** Selects the number of the last chunk of the run $1. */
const SELECT_LAST =
  'select coalesce(max(number), 0) as last from hf.workflow_output where run = $1::uuid'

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
  /** Resolves when its chunks are saved, and rejects if one is not. Later chunks are ignored. */
  close(): Promise<void>
  /** The number of chunks that it has written. */
  count(): number
}

interface Batch {
  readonly steps: string[]
  readonly texts: string[]
  readonly saved: PromiseWithResolvers<void>
  readonly cancelTimer: () => void
}

/** What a writer needs from its attempt. */
export interface OutputOptions {
  readonly runtime: Runtime
  readonly workflow: Workflow
  readonly lease: Lease
  /** Repeats a write while the database is unavailable. */
  readonly persist: <T>(write: () => Promise<T>) => Promise<T>
  readonly onSaved: () => void
}

/** The output stream of one attempt of a run. */
export class OutputWriter {
  readonly #options: OutputOptions
  #batch: Batch | undefined
  #writing: Promise<void> = Promise.resolve()
  #last: number | undefined

  constructor(options: OutputOptions) {
    this.#options = options
  }

  open(step: string): StepOutput {
    const { output, name } = this.#options.workflow
    let count = 0
    let added: Promise<unknown> = Promise.resolve()
    const batches = new Set<Batch>()
    let isClosed = false
    return {
      write: (chunk) => {
        if (output === undefined)
          throw invalidValue(`'${name}' needs an \`output\` schema to write`)
        if (isClosed) return
        if ((count += 1) > CHUNKS_MAX) throw tooManyChunks()
        const serialized = serializeBounded(output, chunk, 'a chunk of the output')
        added = Promise.all([serialized, added]).then(([{ text = 'null' }]) =>
          batches.add(this.#add(step, text)),
        )
        // This only prevents an unhandled rejection. `close` throws the error.
        added.catch(() => undefined)
      },
      count: () => count,
      close: async () => {
        isClosed = true
        if (count === 0) return
        try {
          await added
        } finally {
          this.#flush()
          await Promise.all([...batches].map(({ saved }) => saved.promise))
        }
      },
    }
  }

  #add(step: string, text: string): Batch {
    const { timers } = this.#options.runtime.world
    this.#batch ??= {
      steps: [],
      texts: [],
      saved: Promise.withResolvers(),
      cancelTimer: timers.after(BATCH_MS, () => this.#flush()),
    }
    this.#batch.steps.push(step)
    this.#batch.texts.push(text)
    return this.#batch
  }

  /** Writes the current batch as soon as the previous one has been written. Until then, chunks keep joining it. */
  #flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    batch.cancelTimer()
    batch.saved.promise.catch(() => undefined)
    this.#writing = this.#writing.then(async () => {
      if (this.#batch !== batch) return
      this.#batch = undefined
      return this.#append(batch).then(batch.saved.resolve, batch.saved.reject)
    })
  }

  async #append({ steps, texts }: Batch): Promise<void> {
    const { runtime, lease, persist, onSaved } = this.#options
    const { name, tenant, id, owner } = lease
    const database = withShortLockWaits(runtime.database)
    const query = (text: string, ...params: unknown[]) =>
      persist(() => queryByIndex<{ last: number }>(database, { text, params }))
    const last = this.#last ?? (await query(SELECT_LAST, id)).rows[0]?.last ?? 0
    if (last + texts.length > CHUNKS_MAX) throw tooManyChunks()
    this.#last = last + texts.length
    await query(APPEND, name, tenant, id, owner, last, steps, texts)
    onSaved()
  }
}

function tooManyChunks(): Error {
  return invalidValue(`a run can write ${CHUNKS_MAX} chunks in a cycle. Write larger ones`)
}
