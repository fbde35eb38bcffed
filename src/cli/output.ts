/**
 * Prints command-line output and errors, and sets the exit code.
 *
 * An error is printed with its code, message, cause and fix. A stack trace is printed only for an
 * unexpected error, which indicates a bug in Holdfast.
 */
import { writeFile } from 'node:fs/promises'
import { styleText } from 'node:util'
import type { Code } from '../core/base/errors/code.ts'
import { escapeLines, escapeText } from '../core/base/errors/escape.ts'
import { HoldfastError, isHoldfastError } from '../core/base/errors/error.ts'
import { isError } from '../core/base/errors/is-error.ts'

type Stream = NodeJS.WriteStream

type Style = Parameters<typeof styleText>[0]

/** Applies a terminal style to text, if the stream is a terminal and NO_COLOR is not set. */
export function paint(style: Style, text: string, stream: Stream = process.stdout): string {
  const options = { stream, validateStream: true }
  for (const sequence of styleText(style, ' ', options).match(STYLE) ?? []) usedStyles.add(sequence)
  return styleText(style, text, options)
}

// oxlint-disable-next-line no-control-regex -- it matches ANSI style sequences.
const STYLE = /(\u001B\[\d{1,3}m)/g

/** The sequences that `paint` has produced. No other escape sequence is printed. */
const usedStyles = new Set<string>()

/**
 * Prints text and a line feed. Control characters and bidirectional overrides are escaped, except
 * for line feeds, tabs and the styles of `paint`. Pass untrusted values through `escapeText` first,
 * so that they stay on one line.
 */
export function print(text: string, stream: Stream = process.stdout): void {
  const parts = text.split(STYLE).map((part) => (usedStyles.has(part) ? part : escapeLines(part)))
  stream.write(`${parts.join('')}\n`)
}

/** Prints a value as one line of JSON. */
export function printJson(value: unknown): void {
  print(JSON.stringify(value))
}

/**
 * Writes an output file that the user specified.
 *
 * @throws HF_USAGE (effect none) if it cannot be written.
 */
export async function writeOutputFile(file: string, text: string): Promise<void> {
  try {
    await writeFile(file, text)
  } catch (cause) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${file} cannot be written`,
      fix: 'Specify a file in a folder that exists and is writable.',
      cause,
    })
  }
}

const USAGE_CODES: ReadonlySet<Code> = new Set([
  'HF_USAGE',
  'HF_SYSTEM_NOT_FOUND',
  'HF_DECLARATION_INVALID',
  'HF_MOVE_UNKNOWN',
  'HF_SHARD_KEY_INVALID',
])

/** Errors that are a finding about the user's code, and not a failure of the command. */
const FINDING_CODES: ReadonlySet<Code> = new Set(['HF_SIM_STALLED', 'HF_MOVE_REFUSED'])

/**
 * Prints why a command failed and sets the exit code: 1 for a finding, 2 for incorrect usage, and 3
 * for a problem in the environment.
 */
export function reportFailure(error: unknown, asJson: boolean): void {
  process.exitCode = exitCodeOf(error)
  if (asJson) printJson(errorToJson(error))
  else print(formatFailure(error), process.stderr)
}

function exitCodeOf(error: unknown): number {
  if (!isHoldfastError(error)) return 3
  if (FINDING_CODES.has(error.code)) return 1
  return USAGE_CODES.has(error.code) ? 2 : 3
}

/** Converts an error to the object that `--json` prints. */
export function errorToJson(error: unknown): object {
  if (!isHoldfastError(error)) return { error: { code: undefined, message: String(error) } }
  const { code, message, effect, fix, data } = error
  return { error: { code, message, effect, fix, data } }
}

function formatFailure(error: unknown): string {
  const mark = paint('red', '✗', process.stderr)
  if (isHoldfastError(error)) {
    const cause = isError(error.cause) ? [`  cause  ${firstLine(error.cause.message)}`] : []
    return [`${mark} ${error.code}  ${error.message}`, ...cause, `  fix    ${error.fix}`].join('\n')
  }
  const [title, ...frames] = (
    isError(error) ? (error.stack ?? error.message) : String(error)
  ).split('\n')
  return [`${mark} ${title ?? ''}`, ...frames].join('\n')
}

function firstLine(text: string): string {
  return escapeText(text.split('\n', 1)[0] ?? '')
}
