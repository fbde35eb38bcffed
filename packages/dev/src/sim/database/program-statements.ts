/**
 * Finds the line of a program that sent a statement.
 *
 * The wire protocol does not carry a stack. A statement is therefore matched with the recent calls of
 * `pg` that had its text, or else with a template in the program's sources, as postgres.js uses. If
 * several lines match, none is reported.
 *
 * Capturing a stack costs about as much as a simple statement, and formatting it costs more. Stacks
 * are therefore kept only in runs that keep their trace, and each is examined at most once.
 */
import type { ExecutionContext } from '../kernel/current-process.ts'
import { type OwnSource, readOwnSources } from '../node/loader/compile.ts'
import { captureStack, findOwnLine } from '../kernel/stack.ts'
import { withAwaitingStack } from './statement-origin.ts'

const TEXTS_MAX = 200
const CALLS_PER_TEXT_MAX = 20

/** A shorter text, such as `begin`, could match anything. */
const TEMPLATE_CHARS = { min: 12, max: 2_000 }

/** For each text, the stacks of its recent calls. */
const callsByProcess = new WeakMap<ExecutionContext, Map<string, (readonly Error[])[]>>()
const linesByCall = new WeakMap<readonly Error[], string | undefined>()
const linesByTemplate = new Map<string, string | undefined>()

/** Starts recording the statements of a process. */
export function trackProgramStatements(actor: ExecutionContext): void {
  callsByProcess.set(actor, new Map())
}

/**
 * Records a call to `query`, whose first argument is a text or an object with one. Returns what the
 * call should return, which does not depend on whether the process is tracked.
 */
export function recordProgramStatement(
  actor: ExecutionContext,
  query: unknown,
  result: unknown,
): unknown {
  const text = typeof query === 'object' && query !== null && 'text' in query ? query.text : query
  const calls = callsByProcess.get(actor)
  const stacks: Error[] = []
  if (calls !== undefined && typeof text === 'string') {
    stacks.push(captureStack())
    const key = normalize(text)
    const recent = [...(calls.get(key) ?? []), stacks].slice(-CALLS_PER_TEXT_MAX)
    // Reinserting keeps the least recently used text first.
    calls.delete(key)
    calls.set(key, recent)
    const [oldest = key] = calls.keys()
    if (calls.size > TEXTS_MAX) calls.delete(oldest)
  }
  const isNative = result instanceof Promise && result.constructor === Promise
  return isNative ? withAwaitingStack(result, (stack) => stacks.push(stack)) : result
}

/** Returns the line that sent a statement, such as `src/server.js:12`, if it is known. */
export function findProgramLine(actor: ExecutionContext, text: string): string | undefined {
  const calls = callsByProcess.get(actor)?.get(normalize(text))
  if (calls === undefined) return findTemplateLine(normalize(text))
  return selectOnly(calls.flatMap((stacks) => findLine(stacks) ?? []))
}

function findLine(stacks: readonly Error[]): string | undefined {
  if (!linesByCall.has(stacks)) linesByCall.set(stacks, findOwnLine(stacks))
  return linesByCall.get(stacks)
}

function findTemplateLine(text: string): string | undefined {
  if (text.length < TEMPLATE_CHARS.min || text.length > TEMPLATE_CHARS.max) return undefined
  if (linesByTemplate.has(text)) return linesByTemplate.get(text)
  const parts = text.split(/\$\d+/).map((part) => part.replaceAll(/\W/g, String.raw`\$&`))
  const template = new RegExp(`\`\\s*${parts.join(String.raw`\$\{[^\n]*?\}`)}[\\s;]*\``, 'g')
  const line = selectOnly(readOwnSources().flatMap((each) => findMatchingLines(each, template)))
  if (linesByTemplate.size >= TEXTS_MAX) linesByTemplate.clear()
  linesByTemplate.set(text, line)
  return line
}

function findMatchingLines({ path, source }: OwnSource, pattern: RegExp): readonly string[] {
  const file = path.split('/').slice(-2).join('/')
  return Array.from(
    source.matchAll(pattern),
    ({ index }) => `${file}:${source.slice(0, index).split('\n').length}`,
  )
}

function selectOnly(lines: readonly string[]): string | undefined {
  return new Set(lines).size === 1 ? lines[0] : undefined
}

function normalize(text: string): string {
  return text.trim().replace(/;$/, '').trimEnd()
}
