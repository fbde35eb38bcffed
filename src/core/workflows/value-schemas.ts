/**
 * Finds the schema of each kind of value that a run stores, for `received-values.ts`.
 */
import { describeIssues, type Schema, voidSchema } from '../model/schema.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { readStoredJson } from '../model/serialization/stored-json.ts'
import { validate } from '../model/serialization/validate.ts'
import { isFromOperator, type StoredValue } from './received-values.ts'
import { isTimer, type Request } from './requests.ts'
import { type Entry, savedOutputOf } from './states.ts'
import { decodeResult, workflowValues } from './values.ts'
import type { StoredEvent } from './send-event.ts'

/** A schema, with its name for errors. */
interface NamedSchema {
  readonly name: string
  readonly schema: Schema
}

const { invalidValue, parseStored } = workflowValues

/** The result of a `fanOut`. */
const COUNTS: Schema = {
  '~standard': {
    version: 1,
    vendor: 'holdfast',
    validate(value) {
      const { completed, failed }: Record<string, unknown> = Object(value)
      if (Number.isInteger(completed) && Number.isInteger(failed)) return { value }
      return { issues: [{ message: 'expected the integers `completed` and `failed`' }] }
    },
  },
}

/** Describes the input of a cycle. */
export function inputValue({ job }: Workflow, text: string | null, version: number): StoredValue {
  return acceptedValue('the stored input', job.input, job, text, version)
}

/** Describes the payload of an event. @throws HF_WORKFLOW_INVALID if its type is not declared. */
export function eventValue(
  { events }: Workflow,
  { type, payload, version }: StoredEvent,
): StoredValue {
  const source = events[type]
  const what = `the event '${type}'`
  if (source === undefined) throw invalidValue(`${what} is no longer in \`events\``)
  const declared = '~standard' in source ? { payload: source, version, upcast: {} } : source.event
  return acceptedValue(what, declared.payload, declared, payload, version)
}

/** Describes the result of a step, or returns `undefined` if no schema can check it. @throws HF_WORKFLOW_INVALID */
export function resultValue(request: Request, entry: Entry): StoredValue | undefined {
  const { name, step, received } = entry
  const text = savedOutputOf(entry) ?? ''
  if (step.state === 'succeeded' && step.isAssumed === true && isFromOperator(received))
    return givenValue(request, text, `. Replace it with \`--correct ${name} --result JSON\``)
  const found = findSchema(request)
  if (request.kind === 'child' && request.workflow === undefined && text !== '') {
    const { job } = request
    const what = `the stored result of '${job.name}'`
    if (job.result === undefined) throw invalidValue(`this release has no schema for ${what}`)
    return acceptedValue(what, job.result, job, text, job.version)
  }
  if (found === undefined) return undefined
  if (hasResultOption(request)) return savedResult(found, text, 'unchecked')
  const isAsSent = step.state === 'succeeded' && !step.isTransformed && !step.isAssumed
  return request.kind === 'call' && isAsSent ? savedResult(found, text, 'parsed') : undefined
}

/** Describes a result that an operator has given. `advice` ends the error of one that does not fit. */
export function givenValue(request: Request, text: string, advice = ''): StoredValue | undefined {
  // The function need not use the counts of a fan-out.
  const found = request.kind === 'fanOut' && text === 'null' ? undefined : findSchema(request)
  return found && operatorResult(found, text, advice)
}

function findSchema(request: Request): NamedSchema | undefined {
  if (hasResultOption(request)) return { name: '`result`', schema: request.result }
  if (request.kind === 'fanOut') return { name: 'the counts of a fan-out', schema: COUNTS }
  if (request.kind === 'child' && request.job.result !== undefined)
    return { name: `the \`result\` of '${request.job.name}'`, schema: request.job.result }
  if (request.kind !== 'call') return undefined
  const { output } = request.operation.operation
  return output === voidSchema
    ? undefined
    : { name: `the output of ${request.target}`, schema: output }
}

function hasResultOption(request: Request): request is Request & { readonly result: Schema } {
  return 'result' in request && request.result !== undefined
}

/** True if neither a schema nor the step's option `result` describes a result. `stored` is its `resultValue`. */
export function isUnchecked(request: Request, stored: StoredValue | undefined): boolean {
  if (request.kind === 'fanOut' || isTimer(request) || hasResultOption(request)) return false
  return stored === undefined || stored.schema['~standard'].vendor === 'unchecked'
}

function acceptedValue(
  what: string,
  schema: Schema,
  current: Pick<Job, 'version' | 'upcast'>,
  text: string | null,
  version: number,
): StoredValue {
  return {
    what,
    schema,
    text: text ?? '',
    version: current.version,
    state: 'accepted',
    read: () => (text === null ? undefined : readStoredJson(text, { hasSchema: false })),
    parse: (given) => parseStored(given, current, text, version, what),
  }
}

function savedResult(
  { name, schema }: NamedSchema,
  text: string,
  state: StoredValue['state'],
): StoredValue {
  const what = 'its stored result'
  const read = (): unknown => decodeResult(text)
  const parse = async (given: Schema): Promise<unknown> => {
    const parsed = await validate(given, read())
    if (parsed.issues === undefined) return parsed.value
    throw invalidValue(
      `${what} does not match ${name}: ${describeIssues(parsed.issues)}. ` +
        'Let the schema accept it, for example with a default',
    )
  }
  return { what, schema, text, version: 1, state, read, parse }
}

function operatorResult({ name, schema }: NamedSchema, text: string, advice: string): StoredValue {
  const what = "the operator's result"
  const read = (): unknown => decodeResult(text)
  const parse = async (given: Schema): Promise<unknown> => {
    const parsed = await validate(given, read())
    if (parsed.issues === undefined) return parsed.value
    // An operator has to write `null` for `undefined`.
    const missing = text === 'null' ? await validate(given, undefined) : parsed
    if (missing.issues === undefined) return missing.value
    throw invalidValue(`${what} does not match ${name}: ${describeIssues(parsed.issues)}${advice}`)
  }
  return { what, schema, text, version: 1, state: 'unchecked', read, parse }
}
