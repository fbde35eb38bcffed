/** A temporary Prometheus server for tests, and `promtool`. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { z } from 'zod'
import { requireServer } from '../../tools/test/servers.ts'
import { eventually } from './eventually.ts'
import { freePorts } from './free-ports.ts'

/** A running server. */
export interface Prometheus extends AsyncDisposable {
  /** Returns the value of each series of an instant query. Fails the test if it is invalid. */
  query(expression: string): Promise<readonly number[]>
}

const QueryResponse = z.object({
  data: z.object({ result: z.array(z.object({ value: z.tuple([z.number(), z.string()]) })) }),
})

/** Starts a server that scrapes `target`, a host and port, and evaluates `rules` every second. */
export async function startPrometheus(target: string, rules: string): Promise<Prometheus> {
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: ['rules.yml'],
    scrape_configs: [{ job_name: 'holdfast', static_configs: [{ targets: [target] }] }],
  }
  const cwd = await writeFiles({ 'prometheus.yml': JSON.stringify(config), 'rules.yml': rules })
  const address = `127.0.0.1:${await freePorts(1)}`
  const args = ['--config.file=prometheus.yml', '--storage.tsdb.path=data']
  const server = spawn(requireServer('prometheus'), [...args, `--web.listen-address=${address}`], {
    cwd,
    stdio: 'ignore',
  })
  const exited = once(server, 'exit')
  const kill = (): boolean => server.kill('SIGKILL')
  process.once('exit', kill)
  await eventually(async () => {
    const response = await fetch(`http://${address}/-/ready`).catch(() => undefined)
    await response?.body?.cancel()
    return response?.ok === true
  }, 'Prometheus is ready')
  return {
    async query(query) {
      const body = new URLSearchParams({ query })
      const response = await fetch(`http://${address}/api/v1/query`, { method: 'POST', body })
      const json: unknown = await response.json()
      assert.equal(response.status, 200, `${query}: ${JSON.stringify(json)}`)
      return QueryResponse.parse(json).data.result.map(({ value }) => Number(value[1]))
    },
    async [Symbol.asyncDispose]() {
      process.off('exit', kill)
      kill()
      await exited
      await rm(cwd, { recursive: true, force: true })
    },
  }
}

/** Runs `promtool` in a directory with `files`. Rejects with its output if it fails. */
export async function promtool(
  args: readonly string[],
  { files = {}, input }: { files?: Readonly<Record<string, string>>; input?: string },
): Promise<void> {
  const program = join(dirname(requireServer('prometheus')), 'promtool')
  const cwd = await writeFiles(files)
  try {
    await new Promise<void>((resolve, reject) => {
      const child = execFile(program, args, { cwd }, (error, out, errors) =>
        error === null ? resolve() : reject(new Error(`${out}${errors}`.slice(0, 4_000))),
      )
      if (input !== undefined) child.stdin?.end(input)
    })
  } finally {
    await rm(cwd, { recursive: true, force: true })
  }
}

async function writeFiles(files: Readonly<Record<string, string>>): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-prometheus-'))
  await Promise.all(
    Object.entries(files).map(async ([name, text]) => writeFile(join(directory, name), text)),
  )
  return directory
}
