/**
 * Hides the polling of job workers in a printed trace, where it would bury the steps.
 */

/** Matches the statements that the trace labels as polls, unless they failed. */
const POLLING = /^\s*\S+\s+db:\S+\s+sql\s+\[job poll\] .* -> \d/
const STATEMENT_EVENT = /\sevent\s+(?:statement|commit|reply) (\S+#\d+)$/
const CONNECTED_EVENT = /\sevent\s+connected \S+$/

/** Removes the polling statements with their events, and appends a line that counts them. */
export function foldPolling(lines: readonly string[]): readonly string[] {
  const idAt = (index: number): string | undefined => STATEMENT_EVENT.exec(lines[index] ?? '')?.[1]
  const polls = new Set(lines.flatMap((line, index) => (POLLING.test(line) ? [index] : [])))
  if (polls.size === 0) return lines
  const ids = new Set([...polls].flatMap((index) => idAt(index - 1) ?? []))
  const belongsToPoll = (index: number): boolean => ids.has(idAt(index) ?? '')
  const kept = lines.filter(
    (line, index) =>
      !polls.has(index) &&
      !belongsToPoll(index) &&
      !(CONNECTED_EVENT.test(line) && belongsToPoll(index + 1)),
  )
  return [...kept, `${polls.size} polling statements of workers are hidden; --json has all`]
}
