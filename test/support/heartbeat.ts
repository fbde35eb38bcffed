/**
 * `holdfast sim` writes its progress to standard error every few seconds, so a test that compares that
 * output must not depend on how long the command took.
 */

/** Removes those lines. */
export function withoutHeartbeat(stderr: string): string {
  return stderr.replaceAll(/^\[\d+ s\] .*\n/gm, '')
}
