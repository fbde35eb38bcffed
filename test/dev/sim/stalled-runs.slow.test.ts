/** The simulator reports a run that has stopped advancing, and says what it waits for. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { suite, test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { byLevel, isFull } from '../../support/level.ts'
import { type Project, project } from '../../support/sim-project.ts'

const plain = system('plain', { services: [] })

function makePipe(files: Project): void {
  execFileSync('mkfifo', [fileURLToPath(files.url('pipe'))])
}

/** A server that runs `handler` for a request, and a scenario that runs `setUp` when it is imported. */
async function server(t: TestContext, handler: string, setUp = ''): Promise<Project> {
  return project(t, {
    'app.js': `import fs from 'node:fs'
export const fetch = async () => {
  ${handler}
  return new Response()
}`,
    'app.sim.js': `import fs from 'node:fs'
${setUp}
export const scenario = {
  programs: { app: { entry: new URL('app.js', import.meta.url) } },
  faults: [],
  workload: (w) => w.request('app', { path: '/' }),
}`,
    'run.js': `import { system } from '${import.meta.resolve('holdfast/services')}'
import { simulate } from '${import.meta.resolve('holdfast-dev/sim')}'
import { scenario } from './app.sim.js'
await simulate(system('plain', { services: [] }), { ...scenario, seeds: 1 }).catch((error) => {
  console.log('rejected', error.code, error.message)
  process.exitCode = 7
})`,
  })
}

const ONE_SEED = ['sim', 'app.sim.js', '--seeds', '1']
const WITH_WORKERS = ['sim', 'app.sim.js', '--seeds', '20', '--workers', '2']
const REPLAY = ['replay', '1', 'app.sim.js']

/** Real work that never finishes, like a call into a broken cryptographic device. */
const STUCK_CALL = `await crypto.subtle.digest('stuck')`
const STUCK_SET_UP = `crypto.subtle.digest = () => new Promise(() => {})`
const STUCK =
  /HF_SIM_STALLED.*idle for 10 s .* digest, called by app#1 at \S+app\.js:3 \(seed \d+\)/

// Each test waits for the watchdog without using the CPU, so they run together. A push checks one stalled wait, one
// blocked thread and one false alarm, because each test starts a simulator.
suite('a run that stops advancing', { concurrency: true }, () => {
  for (const args of byLevel({ push: [ONE_SEED], full: [ONE_SEED, WITH_WORKERS, REPLAY] })) {
    test(`is reported by holdfast ${args.join(' ')}`, async (t) => {
      const { code, output } = await (await server(t, STUCK_CALL, STUCK_SET_UP)).holdfast(...args)

      assert.match(output, STUCK)
      assert.doesNotMatch(output, /no violation/)
      assert.equal(code, 1)
    })
  }

  if (isFull)
    test('is reported while shrinking', async (t) => {
      const setUp = `let calls = 0
crypto.subtle.digest = () => (++calls === 1 ? Promise.resolve() : new Promise(() => {}))`
      const files = await server(t, `${STUCK_CALL}; void Promise.reject(new Error('bug'))`, setUp)

      const { code, output } = await files.sim('app.sim.js', '--seeds', '1')

      assert.match(output, /has no uncaught errors/)
      assert.match(output, STUCK)
      assert.equal(code, 1)
    })

  if (isFull)
    test('makes simulate() reject', async (t) => {
      const { code, output } = await (await server(t, STUCK_CALL, STUCK_SET_UP)).node('run.js')

      assert.match(output, STUCK)
      assert.equal(code, 7)
    })

  if (isFull)
    test('is reported if the scenario never finishes loading', async (t) => {
      const files = await server(t, '', `await fs.promises.readFile('pipe')`)
      makePipe(files)

      const { code, output } = await files.holdfast(...ONE_SEED)

      assert.match(output, /HF_SIM_STALLED.*waiting for the top-level code of app\.sim\.js/)
      assert.equal(code, 1)
    })

  test('ends the process with the source line if the thread is blocked', async (t) => {
    const files = await server(t, 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)')

    const { code, output } = await files.node('run.js')

    assert.match(output, /HF_SIM_STALLED.*app#1 has been blocked .* at \S+app\.js:3/)
    assert.equal(code, 1)
  })

  if (isFull)
    test('ends the process if the thread is blocked in a system call', async (t) => {
      const files = await server(t, `fs.copyFileSync('pipe', 'copy')`)
      makePipe(files)

      const { code, output } = await files.holdfast(...ONE_SEED)

      assert.match(output, /HF_SIM_STALLED.*blocked in a synchronous call .* seed 1/)
      assert.equal(code, 'SIGKILL')
    })

  test('is not reported if the process was only suspended, or if the scenario leaves a timer running', async (t) => {
    const setUp = `import { spawn } from 'node:child_process'
import timers from 'node:timers'
const script = 'kill -STOP $PPID; sleep 12; kill -CONT $PPID'
await new Promise((resolve) => spawn('sh', ['-c', script]).once('exit', resolve))
timers.setInterval(() => {}, 100)`

    const { code, output } = await (await server(t, '', setUp)).holdfast(...ONE_SEED)

    assert.equal(code, 0, output)
  })
})

test('an asynchronous read from a pipe is a violation with its source line', async (t) => {
  const files = await server(t, `await fs.promises.readFile(new URL('pipe', import.meta.url))`)
  makePipe(files)

  const { violations } = await simulate(plain, {
    programs: { app: { entry: files.url('app.js') } },
    seeds: 1,
    faults: [],
    workload: async (w) => w.request('app', { path: '/' }),
  })

  assert.match(violations[0]?.detail ?? '', /read from a pipe or a terminal at \S+app\.js:3/)
})
