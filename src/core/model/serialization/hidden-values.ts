/**
 * Finds a value that a schema's transform masks or drops. The value from before the transform is what has to be stored,
 * so the database would keep what the application believes to be gone.
 *
 * Most transforms lose something, as `trim` does, and a refusal that depended on such details would first occur in
 * production. Only these count: a field that is dropped while the others are at most renamed, a text of which a mask
 * replaces a part, a long number of which only the end remains, and a field with the name of a secret whose value does
 * not remain.
 *
 * Rejected alternatives: storing the parsed result, which no schema or upcaster could read again; and storing a made-up
 * input with the same result, which a later schema would take for the real one.
 */
import type { Issue } from '../schema.ts'
import { isSameData } from './same-data.ts'
import { isSecretName, isSecretValue } from './secrets.ts'
import {
  ANY,
  candidates,
  fieldShape,
  isPlainObject,
  itemShape,
  type ObjectShape,
  type Shape,
} from './shape.ts'
import { isAccepted } from './text-fields.ts'

type Path = readonly (string | number)[]

const MASK = /[*•]{2}|x{4}|redacted/i

/** Matches the number of a card, an account or a tax office, but not a date. */
const LONG_NUMBER = /^(?:[A-Z]{2})?(?:\d[ -]?){9,34}$/

/** A mask keeps the last four digits. A change of format, as for a phone number, keeps at least eight. */
const DIGITS = { masked: 4, reformatted: 8 }

const MESSAGE =
  'the schema masks or drops this, but the value from before its transform would be stored. ' +
  'Apply the transform before you pass the value, and declare only its result'

/** `data` is what would be stored, and `parsed` is what the schema with this shape makes of it. */
export function findHiddenValue(shape: Shape, data: unknown, parsed: unknown): Issue | undefined {
  const path = new Search(parsed).find(shape, data, parsed, [])
  return path && { path, message: MESSAGE }
}

class Search {
  readonly #root: unknown
  #kept: { readonly texts: ReadonlySet<string>; readonly joined: string } | undefined

  constructor(root: unknown) {
    this.#root = root
  }

  /** `result` is the part of the parsed value at the same path, if there is one. */
  find(given: Shape, data: unknown, result: unknown, path: Path): Path | undefined {
    // An instance may keep the data in private fields.
    if (data === result || isInstance(result)) return undefined
    if (typeof data === 'string') return this.#isHidden(data, result, path) ? path : undefined
    if (!Array.isArray(data) && !isPlainObject(data)) return undefined
    const shape = given.kind === 'union' ? (candidates(given, data)[0]?.shape() ?? ANY) : given
    const dropped = this.#findDroppedKey(shape, data, result)
    if (dropped !== undefined) return [...path, dropped]
    for (const [key, part] of Array.isArray(data) ? data.entries() : Object.entries(data)) {
      const inResult: unknown = isContainer(result) ? Reflect.get(result, key) : undefined
      const found = this.find(partShape(shape, data, key), part, inResult, [...path, key])
      if (found !== undefined) return found
    }
    return undefined
  }

  #isHidden(text: string, result: unknown, path: Path): boolean {
    const hasMask = typeof result === 'string' && MASK.test(result) && !MASK.test(text)
    if (hasMask && !normalize(result).includes(normalize(text))) return true
    const name = String(path.at(-1) ?? '')
    if (isSecretName(name) && isSecretValue(name, text)) return !this.#isKept(text)
    if (typeof result === 'number' || !LONG_NUMBER.test(text)) return false
    const digits = normalize(text)
    if (this.#isKept(digits.slice(-DIGITS.reformatted), digits)) return false
    const end = digits.slice(-DIGITS.masked)
    return listTexts(result ?? this.#root).some((each) => each.endsWith(end))
  }

  /** A field that has a fixed set of values, such as `type`, holds nothing to hide. */
  #findDroppedKey(shape: Shape, data: object, result: unknown): string | undefined {
    if (shape.kind !== 'object' || !isPlainObject(result)) return undefined
    const [key] =
      Object.entries(data).find(([name, part]) => {
        if (Object.hasOwn(result, name)) return false
        const field = fieldShape(shape, name)
        const isFixed = field?.kind === 'scalar' && field.values !== undefined
        const hasText = typeof part === 'string' || isContainer(part)
        return hasText && !isFixed && !listTexts(part).every((text) => this.#isKept(text))
      }) ?? []
    if (key === undefined) return undefined
    const renamed = Object.entries(data).filter(
      ([name]) => !Object.hasOwn(result, name) && isRequired(shape, name),
    )
    // If another field has changed, this one may have become a part of it.
    const isUnchanged = ([name, part]: [string, unknown]): boolean =>
      isSameData(part, Reflect.get(data, name)) ||
      renamed.some(([, given]) => isSameData(part, given))
    return Object.entries(result).every(isUnchanged) ? key : undefined
  }

  /** True if a part of a text is anywhere in the parsed value, whatever its case and punctuation. */
  #isKept(part: string, whole = part): boolean {
    if (this.#kept === undefined) {
      const texts = listTexts(this.#root).map(normalize)
      this.#kept = { texts: new Set(texts), joined: texts.join('') }
    }
    // The set saves a search for each field that has only been renamed.
    if (this.#kept.texts.has(normalize(whole))) return true
    return this.#kept.joined.includes(normalize(part).replace(/^0+/, ''))
  }
}

/** An optional field counts as no rename, because `nick ?? name` drops a field only for some values. */
function isRequired({ fields }: ObjectShape, key: string): boolean {
  const parse = fields.get(key)?.parse
  return parse !== undefined && ![undefined, null].some((none) => isAccepted(() => parse(none)))
}

function partShape(shape: Shape, data: object, key: string | number): Shape {
  if (shape.kind === 'object') return fieldShape(shape, String(key)) ?? ANY
  if (shape.kind !== 'array' || !Array.isArray(data)) return ANY
  return itemShape(shape, Number(key), data.length) ?? ANY
}

/** Lists the texts and the numbers in a value. A transform can return a cycle. */
function listTexts(value: unknown, seen: Set<unknown> = new Set()): readonly string[] {
  if (['string', 'number', 'bigint'].includes(typeof value)) return [String(value)]
  if (typeof value !== 'object' || value === null || seen.has(value)) return []
  seen.add(value)
  return ArrayBuffer.isView(value)
    ? []
    : Object.values(value).flatMap((each) => listTexts(each, seen))
}

function normalize(text: string): string {
  return text.replaceAll(/[^\p{L}\p{N}]/gu, '').toLowerCase()
}

function isContainer(value: unknown): value is object {
  return Array.isArray(value) || isPlainObject(value)
}

function isInstance(value: unknown): boolean {
  return typeof value === 'object' && value !== null && !isContainer(value)
}
