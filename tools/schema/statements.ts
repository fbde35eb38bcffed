/**
 * Formats the objects of the catalog as commented SQL, in the style of the sources.
 */
import { splitScript } from '../../src/core/db/migrations/sql-script.ts'
import type { Column, Described, Relation, Routine, Trigger } from './catalog.ts'

const COLUMNS_MAX = 120

/** A column with a longer definition has its comment above it, instead of beside it. */
const DEFINITION_COLUMNS_MAX = 58

const QUOTED_OR_CODE = /'[^']*'|"[^"]*"|[^'"]+/g

/** Matches the `code` of a statement, which has a space between all tokens. */
const CREATE_ROUTINE = /^create (?:or replace )?(?:function|type) hf \. (\w+)/

/** Breaks text at its spaces into lines of at most `width`, where that is possible. */
function wrap(text: string, width: number): string[] {
  const line = new RegExp(String.raw`\S.{0,${width - 1}}(?= |$)|\S+`, 'g')
  return text.replaceAll(/\s+/g, ' ').trim().match(line) ?? []
}

/** Returns paragraphs, which empty lines separate, as a comment. */
export function formatComment(text: string, indent = ''): string {
  return text
    .split(/\n\s*\n/)
    .map((paragraph) => wrap(paragraph, COLUMNS_MAX - indent.length - 3))
    .map((lines) => lines.map((line) => `${indent}-- ${line}`).join('\n'))
    .join('\n--\n')
}

/** Returns the lines that precede an object. A stored comment has no final period. */
const formatStoredComment = ({ comment }: Described): string =>
  comment === null ? '' : `${formatComment(`${comment}.`)}\n`

/** Rewrites what PostgreSQL prints: in lower case, on one line, and without the casts and words that are implied. */
function simplify(printed: string): string {
  return printed
    .replaceAll(QUOTED_OR_CODE, (part) =>
      /^['"]/.test(part) ? part : part.toLowerCase().replaceAll(/\s+/g, ' '),
    )
    .replaceAll(/(?<='|null)::(?:text|jsonb|timestamp with time zone)\b(?!\[)/g, '')
    .replaceAll(/'(-\d+)'::integer/g, '$1')
    .replaceAll(/= any \(array\[(.+?)\]\)/g, 'in ($1)')
    .replaceAll('timestamp with time zone', 'timestamptz')
    .replaceAll('double precision', 'float8')
    .replaceAll(/\binteger\b/g, 'int')
    .replaceAll(/(?<=::smallint)::int\b|(?<=\d)::float8\b/g, '')
    .replaceAll('else - ', 'else -')
    .replaceAll(' using btree', '')
    .replaceAll('( ', '(')
}

/** Breaks code that is too long before its clauses, then before the branches of a `case`, and then at any space. */
function formatCode(code: string, indent = ''): string {
  if (indent.length + code.length <= COLUMNS_MAX) return indent + code
  const clauses = code.split(/ (?=where |for each |execute function |generated always )/)
  const width = COLUMNS_MAX - indent.length - 2
  const lines = clauses
    .flatMap((clause) =>
      clause.length > width ? clause.split(/ (?=\(case )|(?<!case) (?=when |else )/) : clause,
    )
    .flatMap((clause) => wrap(clause, width))
  return indent + lines.join(`\n${indent}  `)
}

const formatStatement = (printed: string): string => formatCode(`${simplify(printed)};`)

function formatColumns(columns: readonly Column[], hasConstraints: boolean): string[] {
  const nameWidth = Math.max(...columns.map(({ name }) => name.length))
  const rows = columns.map(({ name, definition, comment }, index) => {
    const comma = hasConstraints || index < columns.length - 1 ? ',' : ''
    return { code: `${name.padEnd(nameWidth)} ${simplify(definition)}${comma}`, comment }
  })
  const beside = rows.filter((row) => row.comment && row.code.length <= DEFINITION_COLUMNS_MAX)
  const margin = ' '.repeat(Math.max(0, ...beside.map(({ code }) => code.length)) + 3)
  return rows.map((row) => {
    const code = formatCode(row.code, '  ')
    if (row.comment === null) return code
    if (!beside.includes(row)) return `${formatComment(row.comment, '  ')}\n${code}`
    return code + formatComment(row.comment, margin).slice(code.length)
  })
}

function formatTable({ name, isUnlogged, columns, constraints, options }: Relation): string {
  const constraintLines = constraints.map((each) => formatCode(simplify(each), '  ')).join(',\n')
  const storage = options.map((option) => option.replace('=', ' = ')).join(', ')
  return [
    `create ${isUnlogged ? 'unlogged ' : ''}table hf.${name} (`,
    ...formatColumns(columns, constraints.length > 0),
    ...(constraints.length > 0 ? [constraintLines] : []),
    storage === '' ? ');' : formatCode(`) with (${storage});`),
  ].join('\n')
}

/** Returns a table with its indexes, a view or a sequence. Its triggers are only named, because they need functions. */
export function formatRelation(relation: Relation, triggers: readonly Trigger[]): string {
  const { statement, indexes } = relation
  const own = triggers.filter(({ table }) => table === relation.name)
  return [
    formatStoredComment(relation) +
      (statement === null ? formatTable(relation) : formatStatement(statement)),
    ...indexes.map((index) => formatStoredComment(index) + formatStatement(index.statement)),
    ...own.map(({ name, calls }) => `-- The trigger ${name} calls hf.${calls}.`),
  ].join('\n')
}

/** Returns the statements that create a trigger. */
export function formatTrigger({ name, table, statement, mode }: Trigger): string {
  const enable = mode === null ? '' : `\nalter table hf.${table} enable ${mode} trigger ${name};`
  return formatStatement(statement) + enable
}

/** The last statement that has defined a function or a type, and the comment above it. */
export interface Source {
  readonly text: string
  readonly comment: string
}

/**
 * Finds the source of each function and type, by its name. The catalog has lost the comments above them and beside
 * their fields, and prints a function that has no quoted body as one long line.
 */
export function findSources(scripts: readonly string[]): ReadonlyMap<string, Source> {
  const sources = new Map<string, Source>()
  for (const script of scripts) {
    let previousEnd = 0
    for (const { start, end, text, code } of splitScript(script)) {
      const name = CREATE_ROUTINE.exec(code)?.[1]
      const above = /(?:^ *--.*\n)+ *$(?![^])/m.exec(script.slice(previousEnd, start))?.[0] ?? ''
      if (name !== undefined) sources.set(name, { text, comment: above.replaceAll(/^ +/gm, '') })
      previousEnd = end
    }
  }
  return sources
}

/** Returns a function or a type as it was written, and with the search path that `migrate` adds if that has none. */
export function formatRoutine(routine: Routine, { comment, text }: Source): string {
  const path = routine.settings.find((setting) => setting.startsWith('search_path='))
  let statement = text.replace(/^create or replace /, 'create ')
  if (path !== undefined && !text.includes('set search_path'))
    statement = statement.replace(/\s+(?=as [$'])/, `\nset ${path.replace('=', ' = ')} `)
  return `${formatStoredComment(routine)}${comment}${statement};`
}
