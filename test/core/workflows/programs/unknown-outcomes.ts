/**
 * Derives from a ledger what the application cannot know. A crash can also lose a response that the bank has given, so
 * the engine may know less than this, but never more.
 */
import type { Ledger, Line, RequestLine } from './ledger.ts'
import { isKeptEffect, isWithin, keepsChildren, parentOf, runOf } from './program.ts'

/** True if the code that has sent a request could not tell whether it took effect. */
export const isInconclusive = ({ key, hasResponse, outcome }: RequestLine): boolean =>
  key !== undefined && (!hasResponse || outcome === 'error')

/** True if a line is an operator's decision about an effect, or about something that contains the effect. */
export function isDecisionAbout(path: string, line: Line): boolean {
  if (line.kind !== 'repaired') return false
  // These name one step, but `--allow duplicate` covers its whole run.
  if (/^(repeat|correct).*allowing duplicate/.test(line.value))
    return isWithin(path, runOf(line.path))
  return isWithin(path, line.path) && /^(assume|repeat|abandon)|allowing duplicate/.test(line.value)
}

function settles(path: string, line: Line): boolean {
  if (line.kind !== 'request') return isDecisionAbout(path, line)
  if (line.path !== path || line.action === 'refund' || !line.hasResponse) return false
  return line.isFinal || line.outcome === 'applied' || line.outcome === 'repeated'
}

/** Returns the request since which the outcome of an effect was unknown at a line. */
export function findUnknown(
  ledger: Ledger,
  path: string,
  before = Infinity,
): RequestLine | undefined {
  const settledAt =
    ledger.lines.findLast((line) => line.number < before && settles(path, line))?.number ?? 0
  return ledger
    .requests('post', path)
    .find((each) => settledAt < each.number && each.number < before && isInconclusive(each))
}

/** Returns that request for each effect in a subtree. */
export function listUnknown(ledger: Ledger, within: string, before = Infinity): RequestLine[] {
  const paths = ledger
    .requests('post', within)
    .filter(isInconclusive)
    .map(({ path }) => path)
  return [...new Set(paths)].flatMap((path) => findUnknown(ledger, path, before) ?? [])
}

/** True if an effect, or a step with children between it and a cycle, says `compensate: false`. */
export function isKeptIn(ledger: Ledger, cycle: string, path: string): boolean {
  const statement = ledger.statements.get(path)
  if (statement === undefined || !isWithin(path, cycle)) return false
  if (statement.kind === 'effect' && isKeptEffect(statement)) return true
  if ('runs' in statement && keepsChildren(statement)) return true
  return isKeptIn(ledger, cycle, parentOf(runOf(path)))
}

/** Returns the standing postings in a subtree of which Holdfast may not know, as far as an operator can see. */
export function listUnreported(ledger: Ledger, within: string): RequestLine[] {
  return ledger.standing(within).filter(({ path, number, key }) => {
    if (key === undefined) return false
    const shown = ledger.notes('shown', path).findLast((each) => each.number > number)
    // A timeline no longer shows the steps of an earlier cycle, so its last word can be out of date.
    const settledAt =
      ledger.notes('received', path).findLast(({ value }) => value === `ok ${number}`)?.number ?? 0
    if (shown !== undefined) return shown.value === 'unknown' && shown.number > settledAt
    return settledAt < number
  })
}
