/**
 * Makes `holdfast sim --workers 1` use one worker process for all of its reruns. Load it with
 * `node --import`.
 *
 * The command reruns a violation to confirm it and again after shrinking, each time in a new process
 * that has to start its databases. Separate processes are needed only to detect leaked state, which
 * `test/dev/sim/leaked-state.slow.test.ts` covers.
 */
import childProcess, { type ChildProcess } from 'node:child_process'
import { syncBuiltinESMExports } from 'node:module'

let shared: ChildProcess | undefined

childProcess.fork = new Proxy(childProcess.fork, {
  apply: (fork, self, args): ChildProcess => {
    const worker: ChildProcess = shared ?? Reflect.apply(fork, self, args)
    shared = worker
    worker.ref()
    worker.channel?.ref()
    // An idle worker does not keep this process alive, and exits when this process does.
    worker.kill = (): boolean => {
      worker.unref()
      worker.channel?.unref()
      return true
    }
    return worker
  },
})
syncBuiltinESMExports()
