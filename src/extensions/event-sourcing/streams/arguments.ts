/**
 * Checks the arguments of `streams` methods, and confines each call to the principal's tenant.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { describeUnknownOption } from '../../../core/model/options.ts'
import { entryPointOf } from '../../../services/model/tenancy.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Stream } from '../declarations/stream.ts'
import { UnstorableEventError } from '../../../core/events/outbox/emit-buffer.ts'
import { unstorable } from '../../../core/model/serialization/encoder.ts'
import { currentContext } from '../../../core/telemetry/context.ts'
import { assertInBucket, type StreamScope } from './placement.ts'
import type { StreamKey } from './stored-event.ts'

/** Keeps a stream's key within the size of an index entry. */
const ID_LENGTH_MAX = 255

/** Creates the error for an incorrect use of a stream. */
export function invalidUse(stream: Stream, problem: string): HoldfastError {
  return new HoldfastError('HF_STREAM_INVALID', { detail: `stream '${stream.name}': ${problem}` })
}

/** Returns the key of a stream of the current tenant. */
export function keyOf(scope: StreamScope, stream: Stream, id: unknown): StreamKey {
  const tenant = currentTenant(scope.service, stream)
  if (typeof id !== 'string')
    throw invalidUse(stream, `the ID has the type ${typeof id}, but it must be a string`)
  const problem =
    id.length === 0 || id.length > ID_LENGTH_MAX
      ? `has ${id.length} characters, but it must have 1 to ${ID_LENGTH_MAX}`
      : unstorable(id)
  if (problem === undefined) {
    const key = { stream, tenant, id }
    assertInBucket(scope, key)
    return key
  }
  // An ID usually comes from a client, which this class reports as a bad request.
  throw new UnstorableEventError('HF_EVENT_INVALID', {
    detail: `stream '${stream.name}': the ID ${problem}`,
  })
}

/** Returns the tenant whose streams the current operation may use, or '' if there is none. */
export function currentTenant(
  { name, streams, tenancy, workflows }: Service,
  stream: Stream,
): string {
  if (!streams.includes(stream))
    throw invalidUse(stream, `it is not in the \`streams\` of the service '${name}'`)
  if (tenancy === undefined) return ''
  const { principal, operation = 'unknown' } = currentContext() ?? {}
  if (principal?.tenant !== undefined) return principal.tenant
  const entryPoint = entryPointOf(operation, { workflows })
  if (tenancy.withoutTenant?.includes(entryPoint) === true) return ''
  throw invalidUse(
    stream,
    `'${entryPoint}' has no tenant. Start the work on behalf of a principal that has one, or add '${entryPoint}' to tenancy.withoutTenant`,
  )
}

/** Checks the names of options. */
export function checkOptions(stream: Stream, options: object, valid: readonly string[]): void {
  const problem = describeUnknownOption(options, valid)
  if (problem !== undefined) throw invalidUse(stream, problem)
}

/** Checks that an option is an integer of at least `min` and at most `max`. */
export function checkInteger(
  stream: Stream,
  name: string,
  value: unknown,
  [min, max]: readonly [number, number] = [0, Infinity],
): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max)
    return value
  const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`
  const actual = typeof value === 'number' ? value : `of type ${typeof value}`
  throw invalidUse(stream, `${name} must be an integer ${range}, but is ${actual}`)
}
