/**
 * Finds the fields that the text of a workflow's function reads from the result of each step. It follows variables,
 * destructuring, loops and the callbacks of array methods, but no calls of other functions.
 */
import {
  endsOperand,
  functionAt,
  type FunctionSyntax,
  is,
  splitAtCommas,
  type Token,
} from '../base/source/tokens.ts'

/** What the function does with the result of a step. */
export interface ResultReads {
  /** Paths such as `lines.cents`, with their prefixes. They leave out the indexes of arrays. */
  readonly paths: Set<string>
  /** False if the function only awaits the step. */
  isUsed: boolean
}

/** A part of a result. */
interface Part {
  readonly reads: ResultReads
  readonly path: readonly string[]
}

/** The variables that hold parts of results. */
type Scope = Map<string, Part>

const STEP_METHODS = ['step', 'transaction', 'call', 'child']

/** The methods that return items of their array, and those that only pass the items to a callback. */
const SELECTING_METHODS = ['at', 'filter', 'find', 'findLast', 'slice', 'toSorted', 'toReversed']
const VISITING_METHODS = ['every', 'findIndex', 'flatMap', 'forEach', 'map', 'reduce', 'some']

/** Returns the reads of a step, unless the function does not visibly ask for that step. */
export type ReadsByStep = (step: string) => ResultReads | undefined

/** `tokens` is the whole function. */
export function findResultReads(tokens: readonly Token[]): ReadsByStep {
  const finder = new ReadFinder()
  finder.visit(tokens, new Map(), true)
  const { named, prefixed } = finder
  const prefixes = [...prefixed.keys()].toSorted((one, other) => other.length - one.length)
  return (step) =>
    named.get(step) ?? prefixed.get(prefixes.find((each) => step.startsWith(each)) ?? '')
}

function select({ reads, path }: Part, field: string): Part {
  const longer = [...path, field]
  reads.paths.add(longer.join('.'))
  return { reads, path: longer }
}

/** Assigns a part of a result to a variable or a pattern. Without a part, the variables hold something else now. */
function bind(target: Token | undefined, part: Part | undefined, scope: Scope): void {
  if (target?.kind === 'word') {
    if (part === undefined) scope.delete(target.text)
    else scope.set(target.text, part)
  }
  if (target?.kind !== '{' && target?.kind !== '[') return
  for (const [first, second, third] of splitAtCommas(target.inner)) {
    if (is(first, '...')) bind(second, part, scope)
    else if (target.kind === '[') bind(first, part, scope)
    else {
      const field = first?.kind === 'word' ? part && select(part, first.text) : undefined
      bind(is(second, ':') ? third : first, field, scope)
    }
  }
}

class ReadFinder {
  readonly named = new Map<string, ResultReads>()
  /** The steps whose names are templates, by the text before the first expression. */
  readonly prefixed = new Map<string, ResultReads>()

  /** `areStatements` is true for the inside of a block. */
  visit(tokens: readonly Token[], scope: Scope, areStatements: boolean): void {
    for (let at = 0; at < tokens.length;) {
      const nested = functionAt(tokens, at)
      if (nested !== undefined) this.#visitFunction(nested, scope, [])
      at = nested?.end ?? this.#visitOperand(tokens, at, scope, areStatements)
    }
  }

  #visitFunction(syntax: FunctionSyntax, outer: Scope, given: readonly (Part | undefined)[]): void {
    const scope = new Map(outer)
    for (const [index, [target]] of splitAtCommas(syntax.parameters).entries())
      bind(target, given[index], scope)
    this.visit(syntax.body, scope, syntax.hasBraces)
  }

  /** A minifier reuses the names of outer variables in a block, so only a plain assignment counts after it. */
  #visitBlock(tokens: readonly Token[], at: number, outer: Scope): void {
    const statements = tokens[at]?.inner ?? []
    const scope = new Map(outer)
    if (is(tokens[at - 2], 'catch')) bind(tokens[at - 1]?.inner[0], undefined, scope)
    this.visit(statements, scope, true)
    for (const [index, token] of statements.entries()) {
      const before = statements[index - 1]
      const startsStatement = before === undefined || is(before, ';') || endsOperand(before)
      if (startsStatement && token.kind === 'word' && is(statements[index + 1], '='))
        bind(token, scope.get(token.text), outer)
    }
  }

  /** Binds the variables of `[a, b] = await Promise.all([w.step(…), w.step(…)])`. */
  #bindAll(pattern: Token | undefined, list: Token | undefined, scope: Scope): void {
    if (pattern?.kind !== '[' || list?.kind !== '[') return
    const targets = splitAtCommas(pattern.inner)
    const items = splitAtCommas(list.inner)
    // A pattern with holes has fewer targets, which would be paired wrongly.
    for (const [index, item] of targets.length === items.length ? items.entries() : []) {
      const reads = item.length === 4 ? this.#stepAt(item, 0) : undefined
      bind(targets[index]?.[0], reads && { reads, path: [] }, scope)
    }
  }

  /** Visits a token with the fields and calls that follow it, and returns the index after them. */
  #visitOperand(
    tokens: readonly Token[],
    start: number,
    scope: Scope,
    areStatements: boolean,
  ): number {
    const token = tokens[start]
    if (token === undefined || is(tokens[start - 1], '.', '?.')) return start + 1
    const from = is(tokens[start - 1], 'await') ? start - 1 : start
    const isAssigned = is(tokens[from - 1], '=', 'of')
    if (is(tokens[start + 1], '=', 'of')) {
      bind(token, undefined, scope)
      return start + 1
    }
    if (token.kind === '{') this.#visitBlock(tokens, start, scope)
    else this.visit(token.inner, scope, false)
    if (isAssigned && is(token, 'Promise') && is(tokens[start + 2], 'all'))
      this.#bindAll(tokens[from - 2], tokens[start + 3]?.inner[0], scope)
    const reads = this.#stepAt(tokens, start)
    let part: Part | undefined
    if (reads !== undefined) {
      const before = tokens[from - 1]
      const startsStatement = before === undefined || is(before, ';', ',') || endsOperand(before)
      reads.isUsed ||= from === start || !areStatements || !startsStatement
      this.visit(tokens[start + 3]?.inner ?? [], scope, false)
      part = from < start ? { reads, path: [] } : undefined
    } else part = token.kind === 'word' ? scope.get(token.text) : this.#stepInside(token)
    if (part === undefined) return start + (reads === undefined ? 1 : 4)
    const chain = this.#follow(tokens, start + (reads === undefined ? 1 : 4), part, scope)
    const next = tokens[chain.end]
    if (isAssigned && (next?.kind !== 'operator' || is(next, ';', ',', '??', '||')))
      bind(tokens[from - 2], chain.part, scope)
    return chain.end
  }

  /** Returns the reads of the step if the tokens at the index are like `w.step('name', …)`. */
  #stepAt(tokens: readonly Token[], at: number): ResultReads | undefined {
    const [, dot, method, call] = tokens.slice(at, at + 4)
    const name = call?.kind === '(' ? call.inner[0] : undefined
    if (!is(dot, '.') || !is(method, ...STEP_METHODS)) return undefined
    if (name?.kind !== 'string' && name?.kind !== 'template') return undefined
    const [start = ''] = name.text.split('${}', 1)
    const steps = name.inner.length > 0 ? this.prefixed : this.named
    if (start === '') return undefined
    return steps.getOrInsertComputed(start, () => ({ paths: new Set(), isUsed: false }))
  }

  /** Returns the result of `(await w.step(…))`. A coverage tool puts its counter before the `await`. */
  #stepInside({ kind, inner }: Token): Part | undefined {
    const last = kind === '(' ? (splitAtCommas(inner).at(-1) ?? []) : []
    const reads = last.length === 5 && is(last[0], 'await') ? this.#stepAt(last, 1) : undefined
    return reads && { reads, path: [] }
  }

  /** Follows the fields, indexes and array methods at the index. Returns their end, and the part that they select. */
  #follow(
    tokens: readonly Token[],
    at: number,
    part: Part,
    scope: Scope,
  ): { readonly end: number; readonly part: Part | undefined } {
    const [token, name, call] = tokens.slice(at, at + 3)
    if (is(token, '?.') && name?.kind === '[') return this.#follow(tokens, at + 1, part, scope)
    if (token?.kind === '[') {
      const [key, other] = token.inner
      this.visit(token.inner, scope, false)
      if (other !== undefined || (key?.kind !== 'string' && key?.kind !== 'number'))
        return { end: at + 1, part: undefined }
      return this.#follow(
        tokens,
        at + 1,
        key.kind === 'string' ? select(part, key.text) : part,
        scope,
      )
    }
    if (!is(token, '.', '?.') || name?.kind !== 'word') return { end: at, part }
    if (call?.kind !== '(') return this.#follow(tokens, at + 2, select(part, name.text), scope)
    const isSelecting = is(name, ...SELECTING_METHODS)
    const callback = functionAt(call.inner, is(call.inner[0], 'async', 'function') ? 1 : 0)
    if (callback !== undefined && (isSelecting || is(name, ...VISITING_METHODS))) {
      this.#visitFunction(callback, scope, is(name, 'reduce') ? [undefined, part] : [part])
      this.visit(call.inner.slice(callback.end), scope, false)
    } else this.visit(call.inner, scope, false)
    return isSelecting
      ? this.#follow(tokens, at + 3, part, scope)
      : { end: at + 3, part: undefined }
  }
}
