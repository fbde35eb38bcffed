/** Divides the test files into the parts of `.ci/run --full`, by what they test. */

/** A file belongs to the first part that matches it. */
const PATTERNS = {
  cluster: /^test\/cluster\//,
  chaos: /^test\/(chaos|stress)\//,
  failures: /^(test\/(failures|combined|week)|examples)\//,
  extensions: /^(test|src)\/(calls|services|extensions|serve)\//,
  conformance: /^test\/conformance\//,
  core: /^(test\/(core|console|cli|golden)|src)\//,
  simulator: /^(test\/dev|packages\/dev\/src)\/sim\//,
  tools: /./,
}

/** The names of the parts. */
export const PARTS: readonly string[] = Object.keys(PATTERNS)

/** The part that runs a file. */
export function partOf(file: string): string | undefined {
  return Object.entries(PATTERNS).find(([, pattern]) => pattern.test(file))?.[0]
}
