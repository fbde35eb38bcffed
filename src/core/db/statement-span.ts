/**
 * Describes a round trip to the database as a span. It has no parameters, and literals and
 * comments are removed from the text, because either can contain personal data.
 *
 * @see https://opentelemetry.io/docs/specs/semconv/database/database-spans/
 */
import { currentContext } from '../telemetry/context.ts'
import { isSpan, type Span } from '../telemetry/tracer.ts'
import type { Statement } from './connection.ts'
import { databaseError } from './sqlstate.ts'
import { devHooks } from '../base/world/dev-hooks.ts'

/** The length at which the text of a statement, and of a whole round trip, is cut off. */
const TEXT_CHARS_MAX = 2_000

/** Starts the span of a round trip, if the current operation is sampled. */
export function traceStatements(
  statements: readonly Statement[],
  work: Promise<unknown>,
): Span | undefined {
  const parent = currentContext()?.trace
  // A background loop can keep the context of the operation that started it, long after its end.
  if (!isSpan(parent) || !parent.isRecording) return undefined
  const span = startStatementSpan(parent, statements)
  devHooks.onStatements?.(
    span,
    statements.filter(({ isApplication }) => isApplication),
    work,
  )
  return span
}

/** Ends the span of a round trip that has failed. */
export function endWithError(span: Span, error: unknown): void {
  const { code, data } = databaseError(error)
  const sqlState: unknown = Reflect.get(Object(data), 'sqlState')
  span.end(code, typeof sqlState === 'string' ? { 'db.response.status_code': sqlState } : {})
}

/** The commands that the transaction adds before a statement. They only obscure it. */
const PREAMBLE = /^(begin isolation level|(release )?savepoint hf_|select \w+\.enter_bucket\()/

function startStatementSpan(parent: Span, statements: readonly Statement[]): Span | undefined {
  const shown = statements.filter(
    ({ text, isSetting }) => isSetting !== true && !PREAMBLE.test(text),
  )
  const texts = shown.map(({ text }) => sanitizeSql(text))
  // The framework can add a query of its own after the application's statement.
  const main = shown.findLastIndex(
    ({ text, isApplication }) => isApplication || /^commit/i.test(text),
  )
  const name = summarize(texts.at(main) ?? '')
  return parent.child({
    name,
    kind: 'client',
    attributes: {
      'db.system.name': 'postgresql',
      'db.query.summary': name,
      'db.query.text': texts.join('; ').slice(0, TEXT_CHARS_MAX),
      ...(texts.length > 1 ? { 'db.operation.batch.size': texts.length } : undefined),
    },
  })
}

/** Returns the command and the first table, such as `SELECT orders`. */
function summarize(text: string): string {
  const command = /[a-z]{1,20}/i.exec(text)?.[0].toUpperCase() ?? 'postgresql'
  const table = /\b(?:from|into|update) ([\w."]{1,130})/i.exec(text)?.[1]
  return table === undefined ? command : `${command} ${table.replaceAll('"', '')}`
}

/** Each literal also matches up to the end of the text, which may have been cut off. */
const TOKEN = new RegExp(
  [
    String.raw`(?<comment>--[^\n\r]*|\/\*)`,
    String.raw`(?<literal>[eE]'(?:[^'\\]|\\[^]?|''|'\s*\n\s*')*(?:'|$)|'(?:[^']|'')*(?:'|$)` +
      String.raw`|\$(?<tag>(?:[a-zA-Z_\u0080-\uffff][\w\u0080-\uffff]*)?)\$[^]*?(?:\$\k<tag>\$|$)` +
      String.raw`|\.?\d(?:[eE][+-]|[\w.])*)`,
    String.raw`"[^"]*"|\$\d+|[a-zA-Z_\u0080-\uffff][\w$\u0080-\uffff]*|[^]`,
  ].join('|'),
  'y',
)

/** Replaces each string and number with `?`, and removes comments and repeated whitespace. */
export function sanitizeSql(statement: string, charsMax: number = TEXT_CHARS_MAX): string {
  const text = statement.slice(0, charsMax)
  let sanitized = ''
  TOKEN.lastIndex = 0
  for (let match = TOKEN.exec(text); match !== null; match = TOKEN.exec(text)) {
    const { comment, literal } = match.groups ?? {}
    if (comment === '/*') TOKEN.lastIndex = findCommentEnd(text, TOKEN.lastIndex)
    sanitized += comment === undefined ? (literal === undefined ? match[0] : '?') : ' '
  }
  return sanitized.replaceAll(/\s+/g, ' ').trim()
}

const ERROR_CHARS_MAX = 200

/** Returns the start of the application's statement for an error message, or '' if there is none. */
export function describeSql(statements: readonly Statement[]): string {
  const text = statements.find(({ isApplication }) => isApplication)?.text ?? ''
  return sanitizeSql(text).slice(0, ERROR_CHARS_MAX)
}

/** Block comments nest in PostgreSQL. */
function findCommentEnd(text: string, from: number): number {
  let depth = 1
  for (const { 0: mark, index } of text.slice(from).matchAll(/\/\*|\*\//g)) {
    depth += mark === '/*' ? 1 : -1
    if (depth === 0) return from + index + 2
  }
  return text.length
}
