/**
 * Finds the shapes that a function visibly returns, such as the fields of an object literal. It does not follow calls.
 */
import {
  functionAt,
  is,
  outermostFunction,
  readExpression,
  splitAtCommas,
  type Token,
} from './tokens.ts'

/** One form of a value. */
export interface Shape {
  readonly type:
    | 'unknown'
    | 'undefined'
    | 'null'
    | 'boolean'
    | 'number'
    | 'bigint'
    | 'string'
    | 'date'
    | 'array'
    | 'object'
  /** The forms of each visible field of an object. */
  readonly fields?: ReadonlyMap<string, readonly Shape[]>
  /** True if the object has no other fields. */
  readonly isExact?: boolean
  /** The forms of the items of an array. */
  readonly items?: readonly Shape[]
}

const UNKNOWN: readonly Shape[] = [{ type: 'unknown' }]

/** The functions with which an attempt ends without a result. */
const ENDINGS = ['fail', 'retryAfter', 'abort']

/** How many variables are followed to their values. */
const VARIABLES_MAX = 3

/** The types of keywords, and of what well-known functions and methods return. */
const TYPES = {
  keyword: toTypes({ boolean: 'true false', null: 'null', undefined: 'undefined' }),
  function: toTypes({
    string: 'String JSON.stringify',
    number: 'Number parseInt parseFloat Date.now Math.round Math.floor Math.ceil',
    bigint: 'BigInt',
    boolean: 'Boolean',
    array: 'Array.from Object.keys Object.values Object.entries',
  }),
  method: toTypes({
    string: 'toFixed toString toISOString toLocaleString toLowerCase toUpperCase trim',
    number: 'getTime',
  }),
}

function toTypes(
  names: Partial<Record<Shape['type'], string>>,
): ReadonlyMap<string, Shape['type']> {
  // `Object.entries` widens the keys.
  const entries = Object.entries(names) as [Shape['type'], string][]
  return new Map(entries.flatMap(([type, list]) => list.split(' ').map((name) => [name, type])))
}

/** Returns a shape for each way in which a function returns a value. `tokens` is the whole function. */
export function findReturnedShapes(tokens: readonly Token[]): readonly Shape[] {
  const found = outermostFunction(tokens)
  if (found === undefined) return UNKNOWN
  const groups = listOwnGroups(found.body)
  const reader = new ShapeReader(groups, findEndings(found.parameters))
  if (!found.hasBraces) return reader.read(found.body)
  const shapes = groups.flatMap((group) =>
    group.flatMap((token, at) =>
      is(token, 'return') ? reader.read(readExpression(group, at + 1)) : [],
    ),
  )
  // The body of a bound function is not visible.
  if (shapes.length === 0) return UNKNOWN
  const alwaysReturns = found.body.some(
    (token, at, body) =>
      is(token, 'return') &&
      !is(body[at - 1], 'else') &&
      !is(body[at - 2], 'if', 'for', 'await', 'while'),
  )
  return alwaysReturns ? shapes : [...shapes, { type: 'undefined' }]
}

/** Returns the local names of the `ENDINGS` that a function destructures from its first parameter. */
function findEndings([context]: readonly Token[]): ReadonlySet<string> {
  const fields = context?.kind === '{' ? splitAtCommas(context.inner) : []
  return new Set(
    fields.flatMap(([key, , alias = key]) => (is(key, ...ENDINGS) && alias?.text) || []),
  )
}

/** Returns the lists of tokens at every depth, without nested functions. */
function listOwnGroups(tokens: readonly Token[]): (readonly Token[])[] {
  const groups = [tokens]
  for (let at = 0; at < tokens.length; at += 1) {
    const nested = functionAt(tokens, at)
    const inner = tokens[at]?.inner ?? []
    if (nested !== undefined) at = nested.end - 1
    else if (inner.length > 0) groups.push(...listOwnGroups(inner))
  }
  return groups
}

class ShapeReader {
  readonly #groups: readonly (readonly Token[])[]
  readonly #endings: ReadonlySet<string>
  #variables = 0

  constructor(groups: readonly (readonly Token[])[], endings: ReadonlySet<string>) {
    this.#groups = groups
    this.#endings = endings
  }

  /** Returns the forms of an expression. */
  read(given: readonly Token[]): readonly Shape[] {
    // Minifiers and coverage tools put statements before a value, with commas.
    const tokens = splitAtCommas(given).at(-1) ?? []
    const [first] = tokens
    if (first === undefined || is(first, 'void')) return [{ type: 'undefined' }]
    const question = tokens.findIndex((token) => is(token, '?'))
    if (question >= 0) return this.#readBranches(tokens.slice(question + 1))
    if (is(first, 'await')) return this.read(tokens.slice(1))
    if (tokens.length === 1) return this.#readToken(first)
    const operators = tokens.filter((each) => each.kind === 'operator' && !is(each, '.', '?.'))
    if (operators.length === 0) return this.#readCall(tokens)
    const isTest = operators.every((each) =>
      is(each, '!', '===', '!==', '==', '!=', '<', '>', '<=', '>='),
    )
    return isTest ? [{ type: 'boolean' }] : UNKNOWN
  }

  /** Reads what follows the `?` of a conditional expression. */
  #readBranches(tokens: readonly Token[]): readonly Shape[] {
    let depth = 1
    const colon = tokens.findIndex(
      (token) => (depth += Number(is(token, '?')) - Number(is(token, ':'))) === 0,
    )
    if (colon < 0) return UNKNOWN
    return [...this.read(tokens.slice(0, colon)), ...this.read(tokens.slice(colon + 1))]
  }

  #readToken({ kind, text, inner }: Token): readonly Shape[] {
    if (kind === '(') return this.read(inner)
    if (kind === '{') return [this.#readObject(inner)]
    if (kind === '[') {
      const items = splitAtCommas(inner).flatMap((item) => this.read(item))
      return [{ type: 'array', items }]
    }
    if (kind === 'number') return [{ type: text.endsWith('n') ? 'bigint' : 'number' }]
    if (kind === 'string' || kind === 'template') return [{ type: 'string' }]
    const type = TYPES.keyword.get(text)
    return type === undefined ? this.#readVariable(text) : [{ type }]
  }

  #readObject(tokens: readonly Token[]): Shape {
    const fields = new Map<string, readonly Shape[]>()
    let isExact = true
    for (const [key, colon, ...value] of splitAtCommas(tokens)) {
      const isNamed = key?.kind === 'word' || key?.kind === 'string'
      if (isNamed && colon === undefined) fields.set(key.text, this.#readToken(key))
      else if (isNamed && is(colon, ':')) fields.set(key.text, this.read(value))
      else isExact = false
    }
    return { type: 'object', fields, isExact }
  }

  #readCall(tokens: readonly Token[]): readonly Shape[] {
    const call = tokens.at(-1)
    if (call?.kind !== '(') return UNKNOWN
    const callee = tokens.slice(0, -1).map(({ text }) => text)
    const name = callee.join('')
    if (name === 'Promise.resolve') return this.read(call.inner)
    if (name === 'newDate') return [{ type: 'date' }]
    const method = is(tokens.at(-3), '.') ? callee.at(-1) : undefined
    if (this.#endings.has(name) || ENDINGS.includes(method ?? '')) return []
    if (method === 'map') return [{ type: 'array', items: findReturnedShapes(call.inner) }]
    return [{ type: TYPES.function.get(name) ?? TYPES.method.get(method ?? '') ?? 'unknown' }]
  }

  /** Returns the forms of a variable that is assigned once. Other statements may add to it, or skip the assignment. */
  #readVariable(name: string): readonly Shape[] {
    const uses = this.#groups.flatMap((group) =>
      group.flatMap((token, at) =>
        is(token, name) && !is(group[at - 1], '.') ? { group, at } : [],
      ),
    )
    const [assignment, other] = uses.filter(({ group, at }) => is(group[at + 1], '='))
    if (assignment === undefined || other !== undefined || this.#variables === VARIABLES_MAX)
      return UNKNOWN
    this.#variables += 1
    const shapes = this.read(readExpression(assignment.group, assignment.at + 2, ','))
    this.#variables -= 1
    if (uses.length <= 2) return shapes
    return [...shapes.map((shape) => ({ ...shape, isExact: false })), { type: 'undefined' }]
  }
}
