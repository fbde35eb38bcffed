/**
 * Reads source files and extracts their code, comments and imports.
 *
 * A rule about code must ignore comments, and a rule about comments must ignore strings. Ignored
 * text is replaced by spaces, so line numbers do not change.
 *
 * This uses regular expressions because TypeScript 7 has no JavaScript API. It does not see code in
 * a template literal that is nested in another.
 */
import { globSync, readFileSync } from 'node:fs'

/** A file's path, relative to the repository, and its contents. */
export interface Source {
  readonly path: string
  readonly text: string
}

/**
 * Reads the files that match the patterns, sorted by path. The working directory must be the
 * repository.
 */
export function read(...patterns: readonly string[]): readonly Source[] {
  return globSync(patterns, { exclude: ['**/node_modules/**'] })
    .map((path) => path.replaceAll('\\', '/'))
    .toSorted()
    .map((path) => ({ path, text: readFileSync(path, 'utf8') }))
}

const COMMENT = String.raw`\/\*[\s\S]*?\*\/|\/\/[^\n]*`
const QUOTED = String.raw`'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"`
const TEMPLATE = String.raw`${'`'}(?:\\[\s\S]|[^${'`'}\\])*${'`'}`
// A slash starts a regular expression only if it does not follow an operand.
const PATTERN = String.raw`(?<=(?:[(,=:[!&|?{};>\n]|\breturn)\s*)\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[*])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[])*\/[dgimsuvy]*`
const TOKEN = new RegExp([COMMENT, QUOTED, TEMPLATE, PATTERN].join('|'), 'g')

/** The text with comments, strings and regular expressions blanked out. */
export function codeOf(text: string): string {
  return text.replace(TOKEN, (token) =>
    token.startsWith('`') ? keepExpressions(token) : blank(token),
  )
}

/** The text with only comments blanked out. */
export function statementsOf(text: string): string {
  return text.replace(TOKEN, (token) => (isComment(token) ? blank(token) : token))
}

/** The text with everything except comments blanked out. */
export function commentsOf(text: string): string {
  const parts: string[] = []
  let end = 0
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    parts.push(blank(text.slice(end, index)), isComment(token) ? token : blank(token))
    end = index + token.length
  }
  return parts.join('') + blank(text.slice(end))
}

/** The specifiers of a file's static imports, dynamic imports, re-exports and augmentations (`declare module`). */
export function importsOf(text: string): readonly string[] {
  const statements = statementsOf(text)
  return [...codeOf(text).matchAll(/\b(?:from|import|declare\s+module)\b/g)].flatMap(
    ({ index }) => {
      const named = /^(?:from|import|declare\s+module)\s*\(?\s*['"]([^'"]+)['"]/.exec(
        statements.slice(index),
      )
      return named?.[1] === undefined ? [] : [named[1]]
    },
  )
}

/** The line number of a position, starting at 1. */
export function lineAt(text: string, position: number): number {
  return text.slice(0, position).split('\n').length
}

function isComment(token: string): boolean {
  return token.startsWith('//') || token.startsWith('/*')
}

function blank(text: string): string {
  return text.replaceAll(/[^\n]/g, ' ')
}

/** Blanks out a template literal, except for its `${…}` expressions. */
function keepExpressions(template: string): string {
  const parts = template.split(/(\$\{[^}]*\})/)
  return parts.map((part, index) => (index % 2 === 1 ? part : blank(part))).join('')
}
