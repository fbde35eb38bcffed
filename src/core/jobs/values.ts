/**
 * Checks the values that a job stores.
 */
import { types } from 'node:util'
import { serializeWork } from '../model/serialization/serialize.ts'
import { STORED_BYTES_MAX } from '../model/serialization/size.ts'
import { toSchemaInput } from '../model/serialization/validate.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { StoredValues, toStorableLines } from '../runtime/background/stored-values.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { Job } from '../model/jobs/job.ts'
import type { JobProgress } from '../model/jobs/work-filter.ts'
import { encryptMessage, type Place } from '../encryption/values.ts'

/** The checks for the values of jobs, which throw HF_JOB_INVALID. */
export const jobValues: StoredValues = new StoredValues('HF_JOB_INVALID', STORED_BYTES_MAX)

const { invalidValue, parseStored, serializeBounded } = jobValues

const MESSAGE_CHARS_MAX = 500

/** Returns a result or a checkpoint as JSON text, or null for `undefined`. */
export async function encodeValue(
  job: Job,
  part: 'result' | 'checkpoint',
  value: unknown,
): Promise<string | null> {
  const schema = job[part]
  if (schema !== undefined)
    return (await serializeBounded(schema, value, `the ${part} of '${job.name}'`)).text ?? null
  if (part === 'result' && types.isGeneratorObject(value))
    throw invalidValue(
      `'${job.name}' has returned a generator, which nothing runs. Do its work in \`run\``,
    )
  // The function may be a by-product of work that has succeeded, or the work itself, as in `run: () => sendMail`.
  if (part === 'result' && typeof value === 'function')
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', {
      detail: `'${job.name}' has returned a function, which nothing runs. Call it, or do not return it`,
    })
  // A result without a schema is dropped instead of rejected. An existing function that is reused as a job
  // often returns something that nobody reads, and its work has succeeded by now.
  if (value === undefined || part === 'result') return null
  throw invalidValue(`'${job.name}' has a ${part} to store, but declares no \`${part}\` schema`)
}

/** Parses stored JSON text. Only an input has a `version`. */
export function decodeValue(
  job: Job,
  part: 'input' | 'result' | 'checkpoint',
  text: string | null,
  version: number = job.version,
): Promise<unknown> {
  const schema = job[part]
  const what = `the stored ${part} of '${job.name}'`
  if (text === null && part !== 'input') return Promise.resolve()
  if (schema === undefined)
    return Promise.reject(invalidValue(`this release has no schema for ${what}`))
  return parseStored(schema, job, text, version, what)
}

/**
 * Adds the defaults to the input that a job has copied from its schedule. Returns JSON text in the current version,
 * or `undefined` if no default is missing.
 */
export async function fillInput(
  job: Job,
  stored: string | null,
  version: number,
): Promise<string | undefined> {
  const data = jobValues.upcastStored(
    job.input,
    job,
    stored,
    version,
    `the stored input of '${job.name}'`,
  )
  const filled = await serializeWork(job.input, toSchemaInput(job.input, data), 'stored')
  // `decodeValue` reports an invalid input.
  return filled.issues !== undefined || filled.text === filled.passedText ? undefined : filled.text
}

/** Returns a progress as JSON text. */
export function encodeProgress(
  progress: JobProgress,
  place: Place | undefined,
  values: StoredValues = jobValues,
): string {
  assertKnownOptions('progress', progress, ['done', 'total', 'message'])
  const { done, total = 0, message = '' } = progress
  if (!Number.isFinite(done) || !Number.isFinite(total))
    throw values.invalidValue('the `done` and `total` of a progress must be finite numbers')
  if (typeof message !== 'string' || message.length > MESSAGE_CHARS_MAX)
    throw values.invalidValue(
      `the message of a progress must be text of at most ${MESSAGE_CHARS_MAX} characters`,
    )
  const stored = encryptMessage(place, progress.message && toStorableLines(message))
  return JSON.stringify({ ...progress, ...stored })
}
