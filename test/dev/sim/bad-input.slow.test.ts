/**
 * Tests the CLI with programs that cannot be simulated. Each must produce a one-line message with a
 * source location, the right exit code, and no stack trace.
 *
 * One process runs all of them sequentially, because separate processes would each have to start a
 * database.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import {
  CPU_MS_MAX,
  SAMPLE_INTERVAL_MS,
} from '../../../packages/dev/src/sim/node/patch/watchdog-thread.ts'
import { byLevel } from '../../support/level.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'

interface BadProgram {
  /** Code placed before the server (`top`) and in its request handler (`body`). */
  readonly top?: string
  readonly body?: string
  /** Code placed before the scenario (`outside`) and next to its workload (`checks`). */
  readonly outside?: string
  readonly checks?: string
  /** The expected output and exit code. */
  readonly output: RegExp
  readonly exit: number
}

/** Long enough for the watchdog to notice the program and inspect its stack. */
const HEAVY_CPU_MS = CPU_MS_MAX + 4 * SAMPLE_INTERVAL_MS

/** Uses that much CPU time, but only once in the host process. */
const HEAVY_CODE = `for (const end = readCpuMs() + takeHeavyMs(); readCpuMs() < end; )
  for (let n = 0; n < 1e7; n += 1);`

/** Such a program is valid, because the CPU limit is higher while a module loads, and inside a package. */
const HEAVY: BadProgram = {
  // A program cannot read the real CPU time itself.
  outside: `const { cpuUsage } = process; const heavyMs = [${HEAVY_CPU_MS}]
Object.assign(globalThis, { readCpuMs: () => cpuUsage().user / 1_000, takeHeavyMs: () => heavyMs.pop() ?? 0 })`,
  output: /no check failed, but the workload wrote nothing/,
  exit: 0,
}

/** The cases by file name. The case that ends the process must be last. */
const BAD_PROGRAMS: Readonly<Record<string, BadProgram>> = {
  socket: {
    top: `import net from 'node:net'`,
    body: `net.connect(1).write('?')`,
    output: /socket performs no unsimulated I\/O.* connected to localhost:1.* at \S+\/socket\.ts:4/,
    exit: 1,
  },
  thread: {
    top: `import { Worker } from 'node:worker_threads'`,
    body: `new Worker('1', { eval: true })`,
    output: /started a real thread .*`mocks`\) at \S+\/thread\.ts:4/,
    exit: 1,
  },
  file: {
    top: `import fs from 'node:fs'`,
    body: `fs.symlinkSync('/tmp', '/tmp/never')`,
    output: /wrote a real file at \S+\/file\.ts:4/,
    exit: 1,
  },
  timer: {
    outside: `Reflect.set(globalThis, 'kept', setTimeout)`,
    body: `(globalThis as any).kept(() => {}, 1)`,
    output:
      /started a real timer \(using a function captured before the simulation\) .*at \S+\/timer\.ts:4/,
    exit: 1,
  },
  addon: {
    body: `process.dlopen({ exports: {} }, '/nowhere/fast.node')`,
    output: /loaded the native addon fast\.node at \S+\/addon\.ts:4/,
    exit: 1,
  },
  hangs: {
    body: `await new Promise(() => {})`,
    output: /hangs has not responded to GET \/work from client/,
    exit: 1,
  },
  throws: {
    checks: `always: { 'all is well': () => { const rows = undefined as any; return rows.length === 0 } },`,
    output: /all is well.*TypeError: Cannot read properties of undefined.*\/throws\.sim\.ts:5/,
    exit: 1,
  },
  fails: {
    top: `throw new TypeError('no configuration')`,
    output: /fails is down: exited: TypeError: no configuration \(\S+\/fails\.ts:2\)/,
    exit: 1,
  },
  ...byLevel({
    push: {},
    full: {
      heavy: { ...HEAVY, top: HEAVY_CODE },
      hashes: { ...HEAVY, top: `import hash from 'hash'`, body: 'hash()' },
    },
  }),
  loops: {
    body: `for (;;) {}`,
    output:
      /HF_SIM_STALLED.*loops#1 has run for 4 s of CPU time without awaiting anything at \S+\/loops\.ts:4 \(seed 1\)/,
    exit: 1,
  },
}

/** An undetected infinite loop would otherwise hang the test. */
const TIMEOUT_MS = 600_000

const PROGRAM = fileURLToPath(new URL('bad-input/run-all.ts', import.meta.url))
const REUSE_WORKER = new URL('../../support/reuse-sim-worker.ts', import.meta.url).href

suite('bad input', () => {
  let folder = ''
  let output = ''
  let exit: unknown

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'holdfast-bad-'))
    const names = Object.keys(BAD_PROGRAMS)
    await Promise.all(names.map(async (name) => write(folder, name)))
    await writeFile(join(folder, 'lonely.ts'), '')
    await mkdir(join(folder, 'node_modules'))
    await writeFile(
      join(folder, 'node_modules/hash.js'),
      `module.exports = () => { ${HEAVY_CODE} }`,
    )
    ;({ output, exit } = await run(
      folder,
      ['lonely', ...names].map((name) => `${name}.ts`),
    ))
  })

  after(async () => rm(folder, { recursive: true }))

  for (const [name, { output: pattern, exit: code }] of Object.entries(BAD_PROGRAMS)) {
    test(`the result for ${name}.ts is reported without a stack trace and with the right exit code`, () => {
      const section = findSection(output, name)

      assert.match(section, pattern)
      assert.doesNotMatch(section, /^\s+at /m, 'no stack')
      assert.equal(name === 'loops' ? exit : parseExitCode(section), code)
    })
  }

  test('a program without a scenario gets a scenario template', () => {
    const section = findSection(output, 'lonely')

    assert.match(section, /there is no lonely\.sim\.ts/)
    assert.match(section, /entry: new URL\('\.\/lonely\.ts', import\.meta\.url\)/)
    assert.equal(parseExitCode(section), 2)
  })
})

async function write(folder: string, name: string): Promise<void> {
  const { top = '', body = '', outside = '', checks = '' } = BAD_PROGRAMS[name] ?? {}
  const program = `import http from 'node:http'
${top}
http.createServer(async (request, response) => {
  ${body}
  response.end('ok')
}).listen(3000)`
  const scenario = `${outside}
export const scenario = {
  programs: { ${name}: { entry: new URL('${name}.ts', import.meta.url) } },
  workload: (w: any) => w.concurrently(2, () => w.request('${name}', { path: '/work', deadline: '1s' })),
  ${checks}
}`
  await writeFile(join(folder, `${name}.ts`), program)
  await writeFile(join(folder, `${name}.sim.ts`), scenario)
}

async function run(
  cwd: string,
  files: readonly string[],
): Promise<{ output: string; exit: unknown }> {
  const flags = [...NODE_FLAGS, '--import', REUSE_WORKER, PROGRAM, ...files]
  return new Promise((resolve) => {
    execFile(process.execPath, flags, { cwd, timeout: TIMEOUT_MS }, (error, stdout, stderr) =>
      resolve({ output: `${stdout}${stderr}`, exit: error?.code ?? 0 }),
    )
  })
}

/** Returns the part of the output that belongs to one program. */
function findSection(output: string, name: string): string {
  return output.split(/^== /m).find((part) => part.startsWith(`${name}.ts`)) ?? ''
}

function parseExitCode(part: string): number {
  return Number(/^exit (\d+)$/m.exec(part)?.[1])
}
