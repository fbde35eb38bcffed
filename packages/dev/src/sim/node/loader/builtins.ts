/**
 * A program's own copies of the built-in modules.
 *
 * Packages such as `graceful-fs` patch them, and a patch must end with its incarnation. The copies
 * are shallow: the functions are the host's, with the simulator's patches.
 */
import { copyWith, zeroNumbers } from './process-object.ts'

const GIGABYTE = 2 ** 30

/** The functions that describe the host, which would make a trace depend on the machine. */
const FIXED: Readonly<Record<string, () => object>> = {
  tty: () => ({ isatty: () => false }),
  os: () => ({
    cpus: () => [
      { model: 'simulated', speed: 0, times: { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 } },
    ],
    availableParallelism: () => 1,
    totalmem: () => 4 * GIGABYTE,
    freemem: () => 2 * GIGABYTE,
    loadavg: () => [0, 0, 0],
    uptime: () => process.uptime(),
    networkInterfaces: () => ({
      lo: [
        {
          address: '127.0.0.1',
          netmask: '255.0.0.0',
          family: 'IPv4',
          mac: '00:00:00:00:00:00',
          internal: true,
          cidr: '127.0.0.1/8',
        },
      ],
    }),
  }),
  v8: () => {
    const v8 = process.getBuiltinModule('node:v8')
    return {
      getHeapSpaceStatistics: () => v8.getHeapSpaceStatistics().map(zeroNumbers),
      getHeapStatistics: () => ({
        ...zeroNumbers(v8.getHeapStatistics()),
        heap_size_limit: GIGABYTE,
      }),
    }
  },
  // `holdfast sim` and test runners may run the simulation in a worker.
  worker_threads: () => ({ isMainThread: true, parentPort: null, workerData: null, threadId: 0 }),
}

/** Returns a copy of a built-in module, by its name without `node:`. */
export function copyBuiltin(name: string): unknown {
  const real = process.getBuiltinModule(`node:${name}`)
  // A module that exports a class, such as `events` or `cluster`'s emitter, keeps its identity.
  if (typeof real !== 'object' || name === 'cluster') return real
  return copyWith(real, FIXED[name]?.())
}
