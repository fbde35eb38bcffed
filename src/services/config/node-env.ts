/**
 * Decides whether `NODE_ENV` relaxes a protection. A missing or unknown value counts as production.
 */

/** Returns true only if `NODE_ENV` says that the process runs in development or in a test. */
export function isDevelopmentOrTest(nodeEnv: string | undefined): boolean {
  return nodeEnv === 'development' || nodeEnv === 'test'
}
