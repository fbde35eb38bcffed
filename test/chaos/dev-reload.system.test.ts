/**
 * Tests that `holdfast dev` restarts when a file changes, and keeps its data and its console.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'
import { project } from '../support/sim-project.ts'

const MAIN = fileURLToPath(import.meta.resolve('../../src/cli/main.ts'))

const SYSTEM = `
import { workflow } from '${import.meta.resolve('holdfast')}'
import { command, contract, service, sql, system } from '${import.meta.resolve('holdfast/services')}'
import { z } from '${import.meta.resolve('zod')}'
import { label } from './label.ts'

// An open handle must not hide a failure.
setInterval(() => undefined, 1_000)

const notes = contract('notes', {
  add: command({ input: z.object({}), output: z.string(), http: { route: 'POST /notes' } }),
})
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const lottery = workflow(notes, database, {
  name: 'lottery',
  ...(label === 'b' && { version: 2, upcast: { 1: String } }),
  input: z.string(),
  id: (id) => id,
  async run(w, id) {
    await w.sleep(label === 'b' ? 'rest' : 'nap', id === 'late' ? '1h' : '1ms')
    return Math.random()
  },
})
const add = async ({ tx, workflows }) => {
  for (const id of ['late', 'soon']) await workflows.start(lottery, id)
  await tx.query('insert into notes values ($1)', [label])
  const { rows } = await tx.query('select text from notes order by 1')
  return rows.map(({ text }) => text).join()
}
export const app = system('app', {
  services: [service(notes, database, { authorize: { add: 'anyone' }, workflows: [lottery], handlers: { add } })],
})
`

test('holdfast dev restarts when a file changes', { timeout: 240_000 }, async (t) => {
  const folder = await project(t, {
    'system.ts': SYSTEM,
    'label.ts': `export const label = 'a'`,
    'migrations/0001_notes.sql': 'create table notes (text text)',
  })
  const dev = spawn(process.execPath, [...NODE_FLAGS, MAIN, 'dev'], {
    cwd: folder.url('.'),
    env: { ...COMPILE_CACHE, NO_COLOR: '1', PORT: '0', HOLDFAST_PUBLIC_TIMEOUT_MS: '60000' },
    stdio: ['ignore', 'pipe', 'pipe'],
    signal: t.signal,
  })
  dev.on('error', () => undefined)
  const closed = once(dev.stdout, 'close')
  const lines = on(createInterface(dev.stdout), 'line', { close: ['close'] })
  let errors = ''
  dev.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text))

  const save = (path: string, text: string): void => writeFileSync(folder.url(path), text)
  /** Skips to the next line that matches, and returns its first group. */
  async function next(pattern: RegExp): Promise<string> {
    for (;;) {
      const { value, done } = await lines.next()
      assert.ok(done !== true, `the output ended before ${pattern}: ${errors}`)
      const found = pattern.exec(String(value))
      if (found !== null) return found[1] ?? ''
    }
  }
  async function addNoteWhenReady(): Promise<{ consoleUrl: string; notes: unknown }> {
    const consoleUrl = await next(/console +(http\S+)/)
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
    const response = await fetch(`${await next(/public +(http\S+)/)}/notes`, post)
    return { consoleUrl, notes: await response.json() }
  }
  const { consoleUrl } = await addNoteWhenReady()

  await t.test('it traps randomness in a workflow', async () => {
    await next(/uses Math\.random\(\) after step 'nap'/)
  })

  // The new label renames the step of a sleeping run, which must not keep the system from starting.
  await t.test('it survives a syntax error and a missing file, and keeps the data', async () => {
    save('label.ts', 'export const label = (')
    await next(/restarting because label\.ts changed/)
    await next(/not running/)
    save('label.ts', `export { label } from './other.ts'`)
    await next(/not running/)
    save('other.ts', `export const label = 'b'`)

    assert.deepEqual(await addNoteWhenReady(), { consoleUrl, notes: 'a,b' })
    assert.match(errors, /failed to load/)
  })

  await t.test('it applies a new migration, but not a blank or invalid one', async () => {
    save('migrations/0002_seed.sql', '-- later\n')
    await next(/Not restarting until migrations.0002_seed\.sql has a statement/)
    save('migrations/0002_seed.sql', 'not sql')
    await next(/not running/)
    save('migrations/0002_seed.sql', `insert into notes values ('c')`)

    assert.deepEqual(await addNoteWhenReady(), { consoleUrl, notes: 'a,b,b,c' })
  })

  await t.test('kill -9 also ends the process that runs the system', async () => {
    dev.kill('SIGKILL')

    // The child has the same standard output, so it closes only when both have ended.
    await closed
  })
})
