/** The options with which the runner and the tests start Node.js, so that it uses little CPU time. */

/**
 * `--liftoff-only` turns off the optimizing compiler for WebAssembly. On PGlite, that compiler adds up to 500 MB to
 * the peak memory of a process, and takes as much time as it saves in a test.
 */
export const NODE_FLAGS: readonly string[] = ['--conditions=holdfast-src', '--liftoff-only']

/** For a process that does not inherit the environment. Without it, every start strips the types of every module. */
export const COMPILE_CACHE: NodeJS.ProcessEnv = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
}
