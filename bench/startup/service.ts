/** Starts a minimal service in a new process and times its first response. */
import { fork } from 'node:child_process'
import { type Sample, valueOf } from '../method/benchmark.ts'
import { nextSample, stopProcess } from '../method/child.ts'

const PROBE = new URL('./probe.js', import.meta.url).href

/** A service that has sent its first response. */
export interface RunningService {
  readonly firstResponseMs: number
  /** Sends one request and checks the response. */
  request(): Promise<void>
  /** Returns the CPU time so far as `cpuMs`, and the resident memory in bytes as `rss`. */
  usage(): Promise<Sample>
}

/** Starts the service and waits for its first response. Disposing `resources` stops the process. */
export async function startService(
  resources: AsyncDisposableStack,
  module: string,
  args: readonly string[],
  databaseUrl: string,
): Promise<RunningService> {
  const startMs = performance.now()
  const child = fork(module, args, {
    execArgv: ['--import', PROBE],
    env: { PATH: process.env['PATH'], NODE_ENV: 'production', DATABASE_URL: databaseUrl },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  resources.defer(() => stopProcess(child))
  const port = valueOf(await nextSample(child), 'port')
  const request = async (): Promise<void> => {
    const response = await fetch(`http://127.0.0.1:${port}/hello`)
    const text = await response.text()
    if (text.includes('"hello":"world"')) return
    throw new Error(`Unexpected response with status ${response.status}: ${text.slice(0, 200)}`)
  }
  await request()
  return {
    firstResponseMs: performance.now() - startMs,
    request,
    usage() {
      child.send('usage')
      return nextSample(child)
    },
  }
}
