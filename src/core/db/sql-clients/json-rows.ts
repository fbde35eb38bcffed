/**
 * Rewrites a statement so that it returns each row as one column of JSON text.
 *
 * An application's client can rename columns and parse values in its own way, and Prisma cannot read some types at
 * all. None of that applies to a text column whose name is one lowercase word.
 *
 * Text, UUIDs, integers, floats, booleans, JSON and arrays of them are read as `pg` reads them. A statement that can
 * run on such a client must cast any other type, because `bigint` and `numeric` become numbers, and `bytea` and
 * timestamps become strings.
 */
import { tokensOf } from '../migrations/sql-script.ts'

/** A statement as it is sent. */
export interface JsonStatement {
  readonly text: string
  /** `'json'` has the column `row`. `'text'` is a statement that needed no change. */
  readonly returns: 'nothing' | 'text' | 'json'
}

/** Holdfast has fewer distinct statements than this, apart from a few that contain a value. */
const CACHED_MAX = 500

const cache = new Map<string, JsonStatement>()

/** Returns the statement to send for one of Holdfast's own. */
export function toJsonStatement(text: string): JsonStatement {
  let statement = cache.get(text)
  if (statement === undefined) {
    if (cache.size >= CACHED_MAX) cache.clear()
    cache.set(text, (statement = rewrite(text)))
  }
  return statement
}

const COMMAND = /^(?:select|insert|update|delete|values)$/

/** Matches the outline of a query whose only column is already safe. Enqueuing uses one. */
const ONE_TEXT_COLUMN = /^select [^,]* : : text as [a-z]+(?: where |$)/

function rewrite(text: string): JsonStatement {
  const outline = outlineOf(text)
  const words = outline.map(({ word }) => word)
  const hasWith = words[0] === 'with'
  const main = outline.find(({ word }, index) => (hasWith || index === 0) && COMMAND.test(word))
  const isQuery = main?.word === 'select' || main?.word === 'values'
  if (main === undefined || !(isQuery || words.includes('returning')))
    return { text, returns: 'nothing' }
  if (ONE_TEXT_COLUMN.test(words.join(' '))) return { text, returns: 'text' }
  // An expression that writes must stay at the top level, so the statement's own `with` is continued.
  const before = `${text.slice(0, main.offset)}${hasWith ? ',' : 'with'}`
  return {
    text: `${before} hf_row as (${text.slice(main.offset)}\n) select row_to_json(hf_row)::text as row from hf_row`,
    returns: 'json',
  }
}

/** Returns the tokens that are outside all parentheses. */
function outlineOf(text: string): { readonly word: string; readonly offset: number }[] {
  const outline = []
  let depth = 0
  for (const { token, offset } of tokensOf(text)) {
    if (token === '(') depth += 1
    else if (token === ')') depth -= 1
    else if (depth === 0) outline.push({ word: token.toLowerCase(), offset })
  }
  return outline
}
