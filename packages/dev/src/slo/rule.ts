/** A rule of Prometheus, before it is formatted. */

/** The labels or the annotations of a rule. */
export type Fields = Readonly<Record<string, string>>

/** An alerting rule or a recording rule. */
export type Rule = Readonly<Record<string, string | Fields>>

/** Returns a path and not a URL, because the documentation has no public address. */
export function runbook(anchor: string): string {
  return `node_modules/holdfast-dev/docs/reference/runbooks.md#${anchor}`
}
