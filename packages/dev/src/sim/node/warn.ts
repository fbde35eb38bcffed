/**
 * Prints a warning in the process that runs the tests.
 */

/** Call it outside a simulated process, whose output is captured. */
export function warn(message: string): void {
  process.emitWarning(message)
}
