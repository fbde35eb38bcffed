/**
 * A throwaway project for testing the simulator on programs that do not use Holdfast.
 */
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { withEngine } from './command-line.ts'
import { withoutHeartbeat } from './heartbeat.ts'
import { NODE_FLAGS } from './node-options.ts'

const MAIN = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const REUSE_WORKER = new URL('reuse-sim-worker.ts', import.meta.url).href

/** Only a hang takes this long. */
const TIMEOUT_MS = 300_000

/** How a process ended. `code` is its exit code or the signal that ended it. */
export interface Exit {
  readonly code: number | string | undefined
  readonly output: string
}

/** A folder of files. */
export interface Project {
  url(path: string): URL
  /** Runs Node in the folder. */
  node(...args: readonly string[]): Promise<Exit>
  /** Runs the command line in the folder. */
  holdfast(...args: readonly string[]): Promise<Exit>
  /** Runs `holdfast sim` with one worker process for all reruns, so it cannot detect leaked state. */
  sim(...args: readonly string[]): Promise<Exit>
}

/** Like `project`, for files that import the packages of this repository. */
export async function projectWithPackages(
  t: TestContext,
  files: Readonly<Record<string, string>>,
): Promise<Project> {
  const created = await project(t, files)
  await symlink(new URL('../../node_modules', import.meta.url), created.url('node_modules'))
  return created
}

/** Writes the files to a new folder, which is removed after the test. */
export async function project(
  t: TestContext,
  files: Readonly<Record<string, string>>,
): Promise<Project> {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-sim-'))
  t.after(async () => rm(folder, { recursive: true }))
  const all = Object.entries({ 'package.json': '{"type":"module"}', ...files })
  await Promise.all(
    all.map(async ([path, text]) => {
      await mkdir(dirname(join(folder, path)), { recursive: true })
      await writeFile(join(folder, path), text)
    }),
  )
  const node = async (...args: readonly string[]): Promise<Exit> =>
    new Promise((resolve, reject) => {
      const env = { ...process.env, NO_COLOR: '1' }
      const options = { cwd: folder, env, timeout: TIMEOUT_MS, killSignal: 'SIGKILL' } as const
      const flags = [...NODE_FLAGS, ...args]
      execFile(process.execPath, flags, options, (error, stdout, stderr) => {
        const output = stdout + withoutHeartbeat(stderr)
        if (error?.killed === true) reject(new Error(`the process did not end: ${output}`))
        else resolve({ code: error === null ? 0 : (error.code ?? error.signal), output })
      })
    })
  return {
    url: (path) => pathToFileURL(join(folder, path)),
    node,
    holdfast: async (...args) => node(MAIN, ...withEngine(args)),
    sim: async (...args) =>
      node('--import', REUSE_WORKER, MAIN, ...withEngine(['sim', '--workers', '1', ...args])),
  }
}
