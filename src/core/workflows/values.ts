/**
 * Converts the values that a run stores to and from text.
 *
 * A result is plain data, like any value without a schema. Its text is JSON in which a tag such as `{"~date": …}`
 * stands for what JSON would change. That differs from `stored-json.ts`, because stored journals already use the tags.
 * A `Temporal` value has the mark of `stored-json.ts` instead, because version 0.4 would not know its tag. Only
 * operators read and write it as a tag, such as `{"~PlainDate": …}`.
 */
import { types } from 'node:util'
import { isTemporal, TEMPORAL_TYPES, temporalTypeOf } from '../base/time/temporal.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { parseDateMs, toDate } from '../base/world/timestamp.ts'
import { describeError, StoredValues } from '../runtime/background/stored-values.ts'
import { describeIssues } from '../model/schema.ts'
import type { Job } from '../model/jobs/job.ts'
import { unchecked } from '../model/unchecked.ts'
import { capture, type SerializedWork } from '../model/serialization/serialize.ts'
import { isPlainObject } from '../model/serialization/shape.ts'
import { STORED_BYTES_MAX } from '../model/serialization/size.ts'
import {
  markedTemporalType,
  markTemporal,
  mayHaveMarks,
  readTemporal,
} from '../model/serialization/stored-json.ts'
import { assertDecrypted } from '../encryption/ciphertext.ts'

const UNTYPED = unchecked()
const TEMPORAL_TAGS = TEMPORAL_TYPES.map((type) => [`~${type}`, type] as const)

/** The checks for the values of workflows, which throw HF_WORKFLOW_INVALID. */
export const workflowValues: StoredValues = new StoredValues(
  'HF_WORKFLOW_INVALID',
  STORED_BYTES_MAX,
)

const { invalidValue, serializeBounded } = workflowValues

/** Returns a value as JSON text, which is empty for `undefined`. @throws HF_WORKFLOW_INVALID */
export function encodeResult(value: unknown, what: string): string {
  if (value === undefined) return ''
  const data = capture(UNTYPED, value, 'stored')
  if (data.issues !== undefined && data.isTooLarge === true) throw resultTooLarge(what)
  if (data.issues !== undefined)
    throw invalidValue(`${what} cannot be stored: ${describeIssues(data.issues)}`, {
      cause: data.cause,
    })
  const text = JSON.stringify(data.json, replace) ?? ''
  if (Buffer.byteLength(text) <= STORED_BYTES_MAX) return text
  throw resultTooLarge(what)
}

function resultTooLarge(what: string): Error {
  return invalidValue(
    `${what} has more than ${STORED_BYTES_MAX} bytes (1 MiB). Save it elsewhere, and return its ID`,
  )
}

/** Reverses `encodeResult`. Each call returns a new copy. */
export function decodeResult(text: string | null | undefined): unknown {
  if (!text) return undefined
  assertDecrypted(text)
  return text.includes('"~') || mayHaveMarks(text) ? JSON.parse(text, revive) : JSON.parse(text)
}

/** Returns a result's text for an operator: without marks, and with a tag for each `Temporal` value. */
export function formatResult(text: string): string {
  if (!mayHaveMarks(text)) return text
  const tagged: unknown = JSON.parse(text, (_key, json: unknown, { source }) => {
    const type = typeof json === 'string' ? markedTemporalType(json, source) : undefined
    return type === undefined ? json : { [`~${type}`]: json }
  })
  return JSON.stringify(tagged)
}

function replace(this: unknown, key: string, json: unknown): unknown {
  const value: unknown = Reflect.get(Object(this), key)
  if (types.isDate(value))
    return { '~date': Number.isNaN(value.getTime()) ? null : value.toISOString() }
  if (isTemporal(value)) return JSON.rawJSON(markTemporal(temporalTypeOf(value), value.toJSON()))
  if (typeof value === 'bigint') return { '~bigint': String(value) }
  if (typeof json === 'number' && !Number.isFinite(json)) return { '~number': String(json) }
  if (json === undefined && Array.isArray(this)) return { '~undefined': true }
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return json
  if (!Object.keys(json).some((name) => name.startsWith('~'))) return json
  return Object.fromEntries(
    Object.entries(json).map(([name, each]) => [name.replace(/^~/, '~~'), each]),
  )
}

function revive(_key: string, json: unknown, { source }: { readonly source?: string }): unknown {
  if (typeof json === 'string') {
    const type = markedTemporalType(json, source)
    return type === undefined ? json : readTemporal(type, json)
  }
  // Fill the holes that `JSON.parse` leaves for `undefined` items, because `map` would skip them.
  if (Array.isArray(json)) return Array.from(json)
  if (!isPlainObject(json)) return json
  if ('~date' in json) return toDate(parseDateMs(String(json['~date'])) ?? NaN)
  if ('~bigint' in json) return BigInt(String(json['~bigint']))
  if ('~number' in json) return Number(json['~number'])
  if ('~undefined' in json) return undefined
  const tagged = TEMPORAL_TAGS.find(([tag]) => tag in json)
  if (tagged !== undefined) return readTemporal(tagged[1], String(json[tagged[0]]))
  return Object.fromEntries(
    Object.entries(json).map(([name, each]) => [name.replace(/^~~/, '~'), each]),
  )
}

/** Validates the input of a cycle. @throws HF_WORKFLOW_INVALID */
export function encodeInput(job: Job, input: unknown): Promise<SerializedWork> {
  return serializeBounded(job.input, input, `the input of '${job.workflow}'`)
}

/** Describes an error of Holdfast's own checks without its code and its general advice. */
export function describeProblem(error: unknown): string {
  const isCheck = isHoldfastError(error) && error.code.endsWith('_INVALID')
  return describeError(isCheck ? error.detail : error)
}
