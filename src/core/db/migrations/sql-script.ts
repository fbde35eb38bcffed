/**
 * Splits a SQL script into statements. It recognizes only what can hide a semicolon: comments,
 * quotes, parentheses and `BEGIN ATOMIC` bodies.
 *
 * Source: PostgreSQL 18, section 4.1 (lexical structure).
 */

/** One statement of a script, without its semicolon and the comments before it. */
export interface ScriptStatement {
  /** The offsets in the script, in UTF-16 code units. */
  readonly start: number
  readonly end: number
  readonly text: string
  /** The tokens, separated by one space. Comments are removed and string literals are emptied. */
  readonly code: string
}

const TOKEN = new RegExp(
  [
    String.raw`\s+|--[^\n]*|/\*`,
    String.raw`[eE]'(?:[^'\\]+|\\[^]|'')*(?:'|\\?$)`,
    String.raw`'[^']*'?`,
    String.raw`(?:"[^"]*"?)+`,
    String.raw`(\$(?:[A-Za-z_\x80-\uffff][\w\x80-\uffff]*)?\$)[^]*?(?:\1|$)`,
    String.raw`[\w\x80-\uffff][\w$\x80-\uffff]*`,
    '[^]',
  ].join('|'),
  'y',
)

const STRING = /^(?:[eE]?'|\$.)/s

/** Returns the statements of a script. Empty statements are omitted. */
export function splitScript(script: string): ScriptStatement[] {
  const statements: ScriptStatement[] = []
  let tokens: string[] = []
  let [start, end, parentheses, blocks] = [0, 0, 0, 0]
  const finish = (): void => {
    if (tokens.length > 0)
      statements.push({ start, end, text: script.slice(start, end), code: tokens.join(' ') })
    tokens = []
  }
  for (const { token, offset } of tokensOf(script)) {
    if (token === ';' && parentheses <= 0 && blocks === 0) {
      finish()
      continue
    }
    const word = token.toLowerCase()
    if (word === '(') parentheses += 1
    else if (word === ')') parentheses -= 1
    else if (word === 'atomic' && tokens.at(-1)?.toLowerCase() === 'begin') blocks += 1
    else if (blocks > 0 && word === 'case') blocks += 1
    else if (blocks > 0 && word === 'end') blocks -= 1
    if (tokens.length === 0) start = offset
    end = offset + token.length
    tokens.push(STRING.test(token) ? "''" : token)
  }
  finish()
  return statements
}

/** Yields the tokens of a script, without its comments and white space. */
export function* tokensOf(script: string): Generator<{ token: string; offset: number }> {
  let offset = 0
  while (offset < script.length) {
    TOKEN.lastIndex = offset
    const token = TOKEN.exec(script)?.[0] ?? script.slice(offset)
    if (token === '/*') {
      offset = endOfComment(script, offset)
      continue
    }
    if (!/^(?:\s|--)/.test(token)) yield { token, offset }
    offset += token.length
  }
}

/** Block comments nest in PostgreSQL. */
function endOfComment(script: string, start: number): number {
  const delimiter = /\/\*|\*\//g
  delimiter.lastIndex = start
  let depth = 0
  for (let found = delimiter.exec(script); found !== null; found = delimiter.exec(script)) {
    depth += found[0] === '/*' ? 1 : -1
    if (depth === 0) return delimiter.lastIndex
  }
  return script.length
}
