/**
 * Shows a JSON Schema as a list of its top-level fields, with the full schema on request.
 */
import { Json } from '../../components/values.tsx'
import { formatValue } from '../../format.ts'

const CONSTRAINTS = ['format', 'minimum', 'exclusiveMinimum', 'maximum', 'minLength', 'maxLength']

function toRecord(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? { ...value } : {}
}

function describeType(schema: unknown): string {
  const { type, anyOf, oneOf, items, enum: values, const: constant } = toRecord(schema)
  const variants = anyOf ?? oneOf
  if (constant !== undefined) return JSON.stringify(constant)
  if (Array.isArray(values)) return values.map((value) => JSON.stringify(value)).join(' | ')
  if (Array.isArray(variants)) return variants.map(describeType).join(' | ')
  if (type === 'array') return `Array<${describeType(items)}>`
  return [type ?? 'unknown'].flat().map(formatValue).join(' | ')
}

/** Schema libraries add the safe-integer range to every integer, which tells the reader nothing. */
function describeConstraints(schema: unknown): string {
  return Object.entries(toRecord(schema))
    .filter(
      ([key, value]) =>
        CONSTRAINTS.includes(key) && Math.abs(Number(value)) !== Number.MAX_SAFE_INTEGER,
    )
    .map(([key, value]) => `${key} ${formatValue(value)}`)
    .join(', ')
}

/** `schema` is `null` if there is none. */
export function Schema({ schema }: { schema: unknown }) {
  if (schema === null) return <p class="card-body muted">No schema is available.</p>
  const { properties, required } = toRecord(schema)
  const isRequired = (name: string) => Array.isArray(required) && required.includes(name)
  return (
    <ul class="list schema">
      {Object.entries(toRecord(properties)).map(([name, field]) => (
        <li key={name}>
          <strong class="mono">{isRequired(name) ? name : `${name}?`}</strong>
          <span>
            <span class="mono json-key">{describeType(field)}</span>{' '}
            <span class="muted">{describeConstraints(field)}</span>
          </span>
        </li>
      ))}
      <li>
        <details>
          <summary class="muted">JSON Schema</summary>
          <Json value={schema} />
        </details>
      </li>
    </ul>
  )
}
