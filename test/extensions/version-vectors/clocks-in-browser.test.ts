/**
 * `holdfast/clocks` bundles for a browser, and runs without any global of Node.js.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { build } from 'esbuild'

const PROGRAM = `
  import { formatHlc, HybridClock, versioned } from 'holdfast/clocks'
  const text = versioned({ schema: { '~standard': { validate: (value) => ({ value }) } } })
  const write = (replica) => text.write(text.empty, { replica }, { replica, context: '' })
  const merged = text.merge(write('phone'), text.parse(JSON.parse(JSON.stringify(write('laptop')))))
  globalThis.result = text.read(merged).context + ' ' + formatHlc(new HybridClock({ wallMs: () => 255 }).tick())`

test('version vectors and the hybrid logical clock run in a browser bundle', async () => {
  const { outputFiles } = await build({
    stdin: { contents: PROGRAM, resolveDir: import.meta.dirname },
    bundle: true,
    platform: 'browser',
    conditions: ['holdfast-src'],
    write: false,
  })
  const globals = { result: '' }
  runInNewContext(outputFiles[0]?.text ?? '', globals)

  assert.equal(globals.result, 'laptop:1,phone:1 0000000000ff0000')
})
