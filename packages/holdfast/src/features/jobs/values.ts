/**
 * Checks the values that a job stores.
 */
import { types } from 'node:util'
import { type Duration, durationMs } from '../../base/time/index.ts'
import type { Clock } from '../../base/world/index.ts'
import { StoredValues } from '../../execution/background/index.ts'
import type { DueTime } from '../../execution/work/index.ts'
import { assertKnownOptions, type Job, type JobProgress } from '../../model/index.ts'
import { unstorable } from '../../model/serialization/index.ts'

/** Its functions throw HF_JOB_INVALID. */
export const jobValues: StoredValues = new StoredValues('HF_JOB_INVALID', 1024 * 1024)

const { invalidValue, parseStored, serializeBounded } = jobValues

const DELAY_MS_MAX = 366 * 86_400_000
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
  if (value === undefined) return null
  throw invalidValue(`'${job.name}' has a ${part} to store, but declares no \`${part}\` schema`)
}

/** Parses stored JSON text. Only an input has a `version`. */
export async function decodeValue(
  job: Job,
  part: 'input' | 'result' | 'checkpoint',
  text: string | null,
  version: number = job.version,
): Promise<unknown> {
  const schema = job[part]
  const what = `the stored ${part} of '${job.name}'`
  if (text === null && part !== 'input') return undefined
  if (schema === undefined) throw invalidValue(`this release has no schema for ${what}`)
  return parseStored(schema, job, text === null ? undefined : JSON.parse(text), version, what)
}

/** Checks a delay. It may be zero, because it is often computed. */
export function toDueTime(delay: Duration | Date, clock: Clock): DueTime {
  if (types.isDate(delay)) {
    if (delay.getTime() <= clock.wallMs() + DELAY_MS_MAX)
      return { atMs: Math.max(delay.getTime(), 0) }
    throw invalidValue('a delay must end at a valid date, at most 366 days ahead')
  }
  try {
    return { inMs: /^0(?:ms|[smhd])$/.test(delay) ? 0 : durationMs(delay) }
  } catch (cause) {
    throw invalidValue(
      "a delay must be a Date or a duration of at most 366 days, such as '30s'",
      cause,
    )
  }
}

/** Returns a progress as JSON text. */
export function encodeProgress(progress: JobProgress): string {
  assertKnownOptions('progress', progress, ['done', 'total', 'message'])
  const { done, total = 0, message = '' } = progress
  if (!Number.isFinite(done) || !Number.isFinite(total))
    throw invalidValue('the `done` and `total` of a progress must be finite numbers')
  if (typeof message !== 'string' || message.length > MESSAGE_CHARS_MAX || unstorable(message))
    throw invalidValue(
      `the message of a progress must be valid text of at most ${MESSAGE_CHARS_MAX} characters`,
    )
  return JSON.stringify(progress)
}
