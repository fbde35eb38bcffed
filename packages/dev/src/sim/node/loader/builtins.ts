/**
 * A program's own copies of the built-in modules.
 *
 * Packages such as `graceful-fs` patch them, and a patch must end with its incarnation. The copies
 * are shallow: the functions are the host's, with the simulator's patches.
 */
import { copyWith } from './process-object.ts'

/** The exports that describe how the host was started, which would make a trace depend on it. */
const FIXED: Readonly<Record<string, () => object>> = {
  tty: () => ({ isatty: () => false }),
  // `holdfast sim` and test runners may run the simulation in a worker.
  worker_threads: () => ({
    isMainThread: true,
    parentPort: null,
    workerData: null,
    threadId: 0,
    threadName: '',
  }),
}

/** Returns a copy of a built-in module, by its name without `node:`. */
export function copyBuiltin(name: string): unknown {
  const real = process.getBuiltinModule(`node:${name}`)
  // A module that exports a class, such as `events` or `cluster`'s emitter, keeps its identity.
  if (typeof real !== 'object' || name === 'cluster') return real
  return copyWith(real, FIXED[name]?.())
}
