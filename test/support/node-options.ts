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
 * For the runner's other processes, and for a child process that patches Holdfast's sources. `--liftoff-only` turns off
 * the optimizing compiler for WebAssembly, which on PGlite takes 200 MB of memory, and more time than it saves in the
 * first half minute.
 */
export const SOURCE_NODE_FLAGS: readonly string[] = [...OPTIMIZING_NODE_FLAGS, '--liftoff-only']

/**
 * For the runner's processes. By default, V8 collects the whole heap after every few snapshots of PGlite, which takes a
 * tenth of the slow suite's time. It also discards the code that one file has not used, which the next compiles again.
 */
export const GARBAGE_COLLECTOR_FLAGS: readonly string[] = [
  '--external-memory-accounted-in-global-limit',
  '--no-flush-bytecode',
  '--no-memory-reducer',
]

export const RUNTIME_SOURCES = new URL('../../src/', import.meta.url).href

export const BUNDLE_FOLDER = new URL('../../node_modules/.cache/bundle/', import.meta.url).href

export const LOAD_BUNDLE_FLAG = `--import=${new URL('load-bundle.ts', import.meta.url).href}`

/**
 * For every other child process. It loads the bundle only if the runner has just brought that up to date and has set
 * `TEST_BUNDLE`. A test that runs without the runner, as it does for a mutant, starts its children from the sources.
 */
export const NODE_FLAGS: readonly string[] =
  process.env['TEST_BUNDLE'] === undefined
    ? SOURCE_NODE_FLAGS
    : [...SOURCE_NODE_FLAGS, LOAD_BUNDLE_FLAG]

/** For a process that does not inherit the environment. Without it, every start strips the types of every module. */
export const COMPILE_CACHE: NodeJS.ProcessEnv = {
  NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
}
