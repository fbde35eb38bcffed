/**
 * Finds the tables and views that a statement names, from its tokens.
 *
 * Source: PostgreSQL 18, the synopses of SELECT, INSERT, UPDATE, DELETE and MERGE.
 */
import { tokensOf } from '../migrations/sql-script.ts'

const NAME = /^["a-z_\x80-\uffff]/

/** Words that can stand where a table can, and are none. */
const NOT_A_TABLE =
  /^(?:select|with|values|table|lateral|only|rows|user|localtime\w*|(?:current|session|system)_(?:user|role|date|time|timestamp|schema|catalog))$/

const BEGINS_QUERY = /^(?:select|update|delete|merge)$/

const ENDS_FROM =
  /^(?:select|where|group|having|window|order|limit|offset|fetch|for|union|intersect|except|returning|set)$/

/** What is known about the text within one pair of parentheses. */
interface Level {
  isQuery: boolean
  isInFrom: boolean
}

/** Returns the names as they are written, in lower case unless they are quoted. */
export function findTableReferences(text: string): readonly string[] {
  const words = Array.from(tokensOf(text), ({ token }) =>
    token.startsWith('"') ? token : token.toLowerCase(),
  )
  const tables = new Set<string>()
  const outer: Level[] = []
  let level: Level = { isQuery: false, isInFrom: false }
  let expectsTable = false
  for (const [index, word] of words.entries()) {
    const before = words[index - 1]
    const name = expectsTable ? readName(words, index) : undefined
    if (name !== undefined) tables.add(name)
    if (word === '(' || word === '[') {
      outer.push(level)
      level = { isQuery: false, isInFrom: expectsTable && words[index + 1] !== 'values' }
    } else if (word === ')' || word === ']') level = outer.pop() ?? level
    const isJoinColumns = word === 'using' && words[index + 1] === '('
    const isKeyword = before !== '.' && before !== 'as'
    expectsTable =
      (expectsTable && (word === '(' || word === 'only')) ||
      (isKeyword && !isJoinColumns && precedesTable(word, before, level))
    if (!isKeyword) continue
    level.isQuery ||= BEGINS_QUERY.test(word)
    if (word === 'from' || word === 'using') level.isInFrom ||= expectsTable
    else if (ENDS_FROM.test(word) || word === 'with') level.isInFrom = false
  }
  const defined = new Set(words.filter((_, index) => isCommonTable(words, index)).map(unquote))
  return [...tables].filter((name) => !defined.has(unquote(name)))
}

function precedesTable(word: string, before: string | undefined, level: Level): boolean {
  if (word === 'from') return level.isQuery && before !== 'distinct' && before !== 'rows'
  if (word === 'into') return before === 'insert' || before === 'merge'
  if (word === 'update') return before === undefined || before === '(' || before === ')'
  if (word === 'using') return level.isQuery
  return word === 'join' || (word === ',' && level.isInFrom)
}

/** Reads a name with its schema. Returns `undefined` for a function. */
function readName(words: readonly string[], start: number): string | undefined {
  const first = words[start] ?? ''
  if (!NAME.test(first) || NOT_A_TABLE.test(first)) return undefined
  let end = start + 1
  while (words[end] === '.') end += 2
  const isCall = words[end] === '(' && words[start - 1] !== 'into'
  return isCall ? undefined : words.slice(start, end).join('')
}

/** True if WITH defines the name at `index`. */
function isCommonTable(words: readonly string[], index: number): boolean {
  const before = words[index - 1]
  if (before === 'with' || before === 'recursive') return true
  const after = words.slice(index + 1, index + 3).join(' ')
  return before === ',' && /^(?:\(|as (?:\(|not$|materialized$))/.test(after)
}

function unquote(name: string): string {
  return name.replaceAll('"', '')
}
