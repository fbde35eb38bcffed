/**
 * Finds the line of a program that sent a statement through a pool of `pg`.
 *
 * The wire protocol does not carry a stack, so a statement is matched with the recent calls that had
 * its text. If they came from different lines, no line is reported.
 *
 * Capturing a stack costs about as much as a simple statement, and formatting it costs more. Stacks
 * are therefore captured only in runs that keep their trace, and each is examined at most once.
 */
import { findUserLocation } from 'holdfast/internal'
import type { ExecutionContext } from '../kernel/current-process.ts'
import { captureStack } from './statement-origin.ts'

const TEXTS_MAX = 200
const STACKS_PER_TEXT_MAX = 20

const stacksByProcess = new WeakMap<ExecutionContext, Map<string, Error[]>>()
const linesByStack = new WeakMap<Error, string | undefined>()

/** Starts recording the statements of a process. */
export function trackProgramStatements(actor: ExecutionContext): void {
  stacksByProcess.set(actor, new Map())
}

/** Records the stack of a call to `query`, whose first argument is a text or an object with one. */
export function recordProgramStatement(actor: ExecutionContext, query: unknown): void {
  const text = typeof query === 'object' && query !== null && 'text' in query ? query.text : query
  const stacks = stacksByProcess.get(actor)
  if (stacks === undefined || typeof text !== 'string') return
  const key = normalize(text)
  const recent = [...(stacks.get(key) ?? []), captureStack()].slice(-STACKS_PER_TEXT_MAX)
  // Reinserting keeps the least recently used text first.
  stacks.delete(key)
  stacks.set(key, recent)
  const [oldest = key] = stacks.keys()
  if (stacks.size > TEXTS_MAX) stacks.delete(oldest)
}

/** Returns the line that sent a statement, such as `src/server.js:12`, if it is known. */
export function findProgramLine(actor: ExecutionContext, text: string): string | undefined {
  const stacks = stacksByProcess.get(actor)?.get(normalize(text)) ?? []
  const lines = stacks.flatMap((stack) => findLine(stack) ?? [])
  return new Set(lines).size === 1 ? lines[0] : undefined
}

function findLine(captured: Error): string | undefined {
  if (!linesByStack.has(captured)) {
    const frames = (captured.stack ?? '').split('\n')
    const own = frames.filter((frame) => !frame.includes('/node_modules/'))
    linesByStack.set(captured, findUserLocation(own.join('\n')))
  }
  return linesByStack.get(captured)
}

function normalize(text: string): string {
  return text.trim().replace(/;$/, '').trimEnd()
}
