/**
 * Copies a value as bounded JSON, and finds the secrets in it.
 *
 * Invariant: only the data properties of objects and arrays are read. No getter, iterator or `toJSON`
 * of the application is called, so a stream is never consumed.
 */
import { types } from 'node:util'
import { isSecretName, isTemporal, redactText, SECRET_NAME } from 'holdfast/internal'

/** Takes the place of a secret. */
export const REDACTED = '[redacted]'

const TRUNCATED = '[truncated]'
const CHARS_MAX = 16_000
const TEXT_CHARS_MAX = 2_000
const NAME_CHARS_MAX = 100
const DEPTH_MAX = 12
/** What a value costs besides its text. */
const VALUE_CHARS = 16
const SEARCHED_VALUES_MAX = 100_000

/** Returns true if the log or the inbox treats this name, or its singular, as that of a secret. */
export function namesSecret(name: string): boolean {
  const end = name.slice(-NAME_CHARS_MAX)
  return [end, end.replace(/s$/i, '')].some(
    (each) =>
      isSecretName(each) || SECRET_NAME.test(each.toLowerCase().replaceAll(/[^a-z\d]/g, '')),
  )
}

/** Returns a copy of about 16,000 characters at most, without the fields that have a secret's name. */
export function snapshot(root: unknown): unknown {
  let remaining = CHARS_MAX
  const copy = (value: unknown, depth: number): unknown => {
    if (!isContainer(value)) {
      const leaf = describeLeaf(value)
      remaining -= String(leaf).length
      return leaf
    }
    if (depth >= DEPTH_MAX) return TRUNCATED
    const entries: [string, unknown][] = []
    for (const [name, field] of entriesOf(value)) {
      remaining -= VALUE_CHARS + name.length
      if (remaining <= 0) {
        entries.push(['…', TRUNCATED])
        break
      }
      entries.push([name, namesSecret(name) ? REDACTED : copy(field, depth + 1)])
    }
    return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries)
  }
  return copy(root, 0)
}

/** Returns the texts and numbers under a secret's name, even in the part that `snapshot` leaves out. */
export function findSecrets(root: unknown): readonly string[] {
  const found: string[] = []
  const queue = [{ value: root, isSecret: false }]
  const seen = new Set<object>()
  for (const { value, isSecret } of queue) {
    if (isSecret && (typeof value === 'string' || typeof value === 'number'))
      found.push(String(value))
    if (!isContainer(value) || seen.has(value)) continue
    seen.add(value)
    for (const [name, field] of entriesOf(value)) {
      if (queue.length >= SEARCHED_VALUES_MAX) break
      queue.push({
        value: field,
        isSecret: isSecret || (!Array.isArray(value) && namesSecret(name)),
      })
    }
  }
  return found.filter((secret) => secret.length <= TEXT_CHARS_MAX)
}

function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return false
  const isPlain = [Object.prototype, Array.prototype, null].includes(Object.getPrototypeOf(value))
  return isPlain && !(Symbol.asyncIterator in value)
}

function* entriesOf(container: object): Generator<[string, unknown]> {
  for (const name of Object.keys(container)) {
    const property = Object.getOwnPropertyDescriptor(container, name) ?? {}
    yield [name, 'value' in property ? property.value : '[getter]']
  }
}

function describeLeaf(value: unknown): string | number | boolean | null | undefined {
  if (typeof value === 'string') return describeText(value)
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value)
  if (typeof value === 'bigint') return String(value)
  if (typeof value === 'boolean' || value === null || value === undefined) return value
  if (typeof value !== 'object' || types.isProxy(value)) return `[${typeof value}]`
  if (types.isDate(value) || isTemporal(value)) return value.toJSON()
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`
  if (Symbol.asyncIterator in value) return '[stream]'
  return `[${Object.getPrototypeOf(value)?.constructor?.name ?? 'object'}]`
}

function describeText(text: string): string {
  // Cutting the text could leave part of a secret, which would no longer be recognized.
  if (text.length > TEXT_CHARS_MAX) return `[${text.length} characters]`
  const jsonNames = text.match(/(?<=")[\w-]+(?="\s*:)/g) ?? []
  return jsonNames.some(namesSecret) ? REDACTED : redactText(text)
}
