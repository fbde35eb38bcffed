/**
 * Finds the schema of each kind of value that a run stores, for `received-values.ts`.
 */
import { describeIssues, type Schema, voidSchema } from '../model/schema.ts'
import type { Job } from '../model/jobs/job.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { readStoredJson } from '../model/serialization/stored-json.ts'
import { validate } from '../model/serialization/validate.ts'
import type { StoredValue } from './received-values.ts'
import type { Request } from './requests.ts'
import { type Entry, savedOutputOf } from './states.ts'
import { decodeResult, workflowValues } from './values.ts'

/** An event as it is stored. */
export interface StoredEvent {
  readonly type: string
  /** JSON text. */
  readonly payload: string
  readonly version: number
}

const { invalidValue, parseStored } = workflowValues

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
  const text = savedOutputOf(entry) ?? ''
  if (request.kind === 'child' && request.workflow === undefined && text !== '') {
    const { job } = request
    const what = `the stored result of '${job.name}'`
    if (job.result === undefined) throw invalidValue(`this release has no schema for ${what}`)
    return acceptedValue(what, job.result, job, text, job.version)
  }
  if (request.kind === 'call') {
    const { output } = request.operation.operation
    const { step } = entry
    if (step.state !== 'succeeded' || step.isTransformed || step.isAssumed) return undefined
    if (output === voidSchema) return undefined
    return savedResult(`the output of ${request.target}`, output, text, 'parsed')
  }
  if (!('result' in request) || request.result === undefined) return undefined
  return savedResult('`result`', request.result, text, 'unchecked')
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
  schemaName: string,
  schema: Schema,
  text: string,
  state: StoredValue['state'],
): StoredValue {
  const what = 'its stored result'
  const read = (): unknown => decodeResult(text)
  const parse = async (given: Schema): Promise<unknown> => {
    const parsed = await validate(given, read())
    if (parsed.issues === undefined) return parsed.value
    throw invalidValue(
      `${what} does not match ${schemaName}: ${describeIssues(parsed.issues)}. ` +
        'Let the schema accept it, for example with a default',
    )
  }
  return { what, schema, text, version: 1, state, read, parse }
}
