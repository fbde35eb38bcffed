/**
 * Encodes the input of a call to an external service as a method, a path and a JSON body.
 *
 * An external service does not run our schema, so it is sent the schema's parsed output: defaults
 * and transforms are applied, and undeclared fields are removed.
 *
 * Invariants:
 *   A1. Each field of the input is sent in one place: the path, the query string or the body.
 *   A2. A path parameter never changes which route is requested.
 *   A3. A value that has no unambiguous encoding is rejected before anything is sent, with an error
 *       that names the field.
 */
import { type EncodedRequest, type EdgeRuntime, createFailure, type Interceptor } from '../types.ts'
import { publicIssues } from '../../../serialization/index.ts'

type Path = readonly (string | number)[]

/** The maximum nesting depth of a body. It also ends the traversal of a circular value. */
const MAX_DEPTH = 64

/** Servers and proxies resolve these path segments to a different resource. */
const RELATIVE_SEGMENTS = new Set(['', '.', '..'])

class UnencodableValue extends Error {
  readonly path: Path

  constructor(path: Path, message: string) {
    super(message)
    this.path = path
  }
}

/** The stage that encodes the request once, so that every attempt sends the same bytes. */
export function externalRequestStage(runtime: EdgeRuntime): Interceptor | undefined {
  const { target, operation } = runtime.reference
  if (!runtime.caller.isExternal(target)) return undefined
  const route = operation.http?.route ?? `POST /${target}/${operation.name}`
  return {
    onRequest: (call) => {
      try {
        call.encoded = encodeRequest(route, call.input)
        return undefined
      } catch (error) {
        if (!(error instanceof UnencodableValue)) throw error
        return createFailure(runtime, call, 'HF_INPUT_INVALID', {
          detail: `${error.path.join('.') || 'input'}: ${error.message}`,
          data: publicIssues([error]),
          fix: 'Pass a different value, or convert it with a transform in the input schema.',
        })
      }
    },
  }
}

function encodeRequest(route: string, input: unknown): EncodedRequest {
  const [method = 'POST', pattern = '/'] = route.split(' ', 2)
  const fields = new Map(isPlainObject(input) ? Object.entries(input) : [])
  const remaining = new Map(fields)
  const path = pattern.replaceAll(/:(\w+)/g, (_, name: string) => {
    remaining.delete(name)
    return encodePathParameter(name, fields.get(name))
  })
  if (method !== 'GET' && method !== 'DELETE') {
    const body = isPlainObject(input) ? Object.fromEntries(remaining) : input
    return { method, path, body: body === undefined ? undefined : JSON.stringify(toJson(body, [])) }
  }
  if (input !== undefined && !isPlainObject(input)) {
    const message = `a ${method} request has no body, so its input must be an object of parameters`
    throw new UnencodableValue([], message)
  }
  const query = [...remaining].flatMap(([name, value]) => encodeQueryParameter(name, value))
  const separator = query.length === 0 ? '' : path.includes('?') ? '&' : '?'
  return { method, path: `${path}${separator}${query.join('&')}`, body: undefined }
}

function encodePathParameter(name: string, value: unknown): string {
  const segment = encodeScalar(value, [name], 'a path parameter')
  if (!RELATIVE_SEGMENTS.has(segment)) return segment
  const message = `a path parameter cannot be empty, '.' or '..', which would request another resource`
  throw new UnencodableValue([name], message)
}

function encodeQueryParameter(name: string, value: unknown): readonly string[] {
  if (value === undefined) return []
  const pair = (item: unknown, path: Path): string =>
    `${encodeScalar(name, [name], 'a parameter name')}=${encodeScalar(item, path, 'a query parameter')}`
  if (!Array.isArray(value)) return [pair(value, [name])]
  // An empty array would produce no parameter at all. The service would then apply no filter
  // instead of matching nothing, and a DELETE could remove everything.
  if (value.length === 0) {
    const message = 'a query parameter cannot be an empty array; use undefined to omit it'
    throw new UnencodableValue([name], message)
  }
  return Array.from(value, (item, index) => pair(item, [name, index]))
}

function encodeScalar(original: unknown, path: Path, role: string): string {
  const value = applyToJson(original, path)
  if (typeof value === 'string' && !value.isWellFormed())
    throw new UnencodableValue(path, `${role} cannot contain an unpaired surrogate`)
  if (isJsonScalar(value) || typeof value === 'bigint') return encodeURIComponent(String(value))
  const message = `${role} must be a string, number, boolean or Date, not ${describe(value)}`
  throw new UnencodableValue(path, message)
}

/** Returns a copy that `JSON.stringify` writes without dropping or replacing anything. */
function toJson(original: unknown, path: Path): unknown {
  const value = applyToJson(original, path)
  if (value === null || isJsonScalar(value)) return value
  if (path.length >= MAX_DEPTH)
    throw new UnencodableValue(path, `the body is circular or over ${MAX_DEPTH} levels deep`)
  if (Array.isArray(value)) return Array.from(value, (item, at) => toJson(item, [...path, at]))
  if (!isPlainObject(value))
    throw new UnencodableValue(path, `a JSON body cannot contain ${describe(value)}`)
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, toJson(field, [...path, name])]))
}

/**
 * Calls `toJSON` on a value that has it, such as a Date, a URL or a decimal. A Buffer is left
 * unchanged, because its JSON form is specific to Node.js.
 */
function applyToJson(value: unknown, path: Path): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value
  if (!('toJSON' in value) || typeof value.toJSON !== 'function') return value
  const json: unknown = value.toJSON()
  if (json === null) throw new UnencodableValue(path, `${describe(value)} is invalid`)
  return json
}

function isJsonScalar(value: unknown): value is string | number | boolean {
  return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Names the type only: the value may be a secret. */
function describe(value: unknown): string {
  if (value === undefined || value === null || typeof value === 'number') return String(value)
  if (typeof value !== 'object') return `a ${typeof value}`
  if (Array.isArray(value)) return 'an array'
  return isPlainObject(value) ? 'an object' : `an instance of ${value.constructor.name}`
}
