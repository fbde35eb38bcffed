/** The options with which the runner and the tests start Node.js, so that it uses little CPU time. */

/** For a process that runs PGlite for minutes. It then saves a quarter of its time by optimizing the WebAssembly. */
export const OPTIMIZING_NODE_FLAGS: readonly string[] = [
  '--conditions=holdfast-src',
  `--import=${new URL('resolve-sources.ts', import.meta.url).href}`,
  // To decide what to inline, V8 counts every call in unoptimized code, even with `--liftoff-only`.
  '--no-wasm-inlining',
  // A process calls only a small part of PostgreSQL's functions.
  '--wasm-lazy-validation',
]

/**
 * For every other process. `--liftoff-only` turns off the optimizing compiler for WebAssembly, which on PGlite takes
 * 200 MB of memory, and more time than it saves in the first half minute.
 */
export const NODE_FLAGS: readonly string[] = [...OPTIMIZING_NODE_FLAGS, '--liftoff-only']

/** For a process that does not inherit the environment. Without it, every start strips the types of every module. */
export const COMPILE_CACHE: NodeJS.ProcessEnv = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
}
