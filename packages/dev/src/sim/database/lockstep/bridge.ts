/**
 * Makes synchronous calls to `server-thread.ts`. Simulated time stands still during a call.
 */
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { HoldfastError } from 'holdfast/internal'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { progress } from '../../kernel/real-timers.ts'
import type { Reply, Request, ThreadData } from './server-thread.ts'

const THREAD = new URL(
  `./server-thread.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`,
  import.meta.url,
)

const TICK_MS = 1_000

/** The longest real time for which a server may start or stop, in ticks. */
const TICKS_MAX = 120

let channel: ThreadData | undefined

/** A worker ends when its parent's channel closes, but cannot notice that during a long statement. */
const parentPid = process.connected ? process.ppid : undefined

/** @throws HF_CONFIG_INVALID if a program fails, and HF_SIM_STALLED if it does not respond. */
export function callThread(request: Request): Exclude<Reply, { kind: 'failed' }> {
  const { port, signal } = (channel ??= runOutsideSimulation(startThread))
  Atomics.store(signal, 0, 0)
  port.postMessage(request)
  for (let ticks = 0; Atomics.load(signal, 0) === 0;) {
    if (Atomics.wait(signal, 0, 0, TICK_MS) !== 'timed-out') continue
    // The work is in another process, so the watchdog would take this one for idle.
    Atomics.add(progress, 0, 1)
    if ((ticks += 1) < TICKS_MAX) continue
    channel = undefined
    throw new HoldfastError('HF_SIM_STALLED', {
      detail: `the simulator's PostgreSQL server did not respond to '${request.kind}' within ${TICKS_MAX} s`,
      fix: 'Check that the machine has free memory and disk space, and run the command again.',
    })
  }
  const reply: Reply = receiveMessageOnPort(port)?.message
  if (reply.kind === 'silent' && (parentPid ?? process.ppid) !== process.ppid)
    runOutsideSimulation(() => process.kill(process.pid, 'SIGKILL'))
  if (reply.kind !== 'failed') return reply
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the simulator could not run its PostgreSQL server: ${reply.message}`,
    fix: 'Check that the temporary folder (TMPDIR) has free space and a short path. As root, the user `nobody` must be able to reach it and the programs.',
  })
}

function startThread(): ThreadData {
  const { port1, port2 } = new MessageChannel()
  const signal = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const holdfastServers: ThreadData = { port: port2, signal }
  const options = { workerData: { holdfastServers }, transferList: [port2], execArgv: [] }
  new Worker(THREAD, options).unref()
  return { port: port1, signal }
}
