/** Lets a Node.js process that a test starts use as little CPU time as the runner's own processes. */

/** `tools/test/pool.ts` explains `--liftoff-only`. */
export const NODE_FLAGS: readonly string[] = ['--conditions=holdfast-src', '--liftoff-only']

/** For a process that does not inherit the environment. Without it, every start strips the types of every module. */
export const COMPILE_CACHE: NodeJS.ProcessEnv = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
}
