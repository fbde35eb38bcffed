/**
 * Tests the output and exit codes of `holdfast explain`. The command runs in a child process
 * because it sets the exit code.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from '../../../../test/support/node-options.ts'

const market = fileURLToPath(new URL('../../../../examples/market', import.meta.url))
const guarded = fileURLToPath(new URL('../../../../test/support/guarded', import.meta.url))
const command = new URL('./explain.ts', import.meta.url).href
const output = new URL('../../../../src/cli/output.ts', import.meta.url).href
const script = `
  import { explainEdge } from '${command}'
  import { reportFailure } from '${output}'
  const [name, folder, options] = process.argv.slice(1)
  const failed = (error) => reportFailure(error, false)
  await explainEdge(name, folder, JSON.parse(options)).catch(failed)`

function runExplain(
  name: string,
  options: object = {},
  folder: string = market,
): { code: number | null; text: string; errors: string } {
  const flags = [...NODE_FLAGS, '--input-type=module', '-e', script]
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...flags, '--', name, folder, JSON.stringify(options)],
    { encoding: 'utf8', env: { ...process.env, NO_COLOR: '1' } },
  )
  return { code: status, text: stdout, errors: stderr }
}

test('lists each setting of an edge with its source', () => {
  const { code, text } = runExplain('payments>provider')

  assert.equal(code, 0)
  assert.match(text, /^payments>provider\.authorize$/m)
  assert.match(text, /deadlineMs +2000 +declared for the edge, \S*payments\/service\.ts:\d+$/m)
  assert.match(text, /attemptsMax +3 +declared for the operation/)
  assert.match(text, /breaker\.callsMin +20 +default/)
  assert.match(text, /halfOpenLastCalls +5 +fixed/)
  assert.match(text, /edge\.endpoints\.ejectMsMax +60000 +default/)
  assert.match(text, /connectionsMax +64 +fixed/)
  assert.doesNotMatch(text, /connectMsMax/)
  assert.match(text, /^provider is an external service$/m)
  assert.doesNotMatch(text, /admission/)
})

test('lists the socket limits of a service, and where its quota was declared', () => {
  const { text } = runExplain('shop>stock', {}, guarded)

  assert.match(text, /connectionsMax +4096 +fixed/)
  assert.match(text, /quota\.perSecond +20 +declared for the service, \S*guarded\/system\.ts:\d+$/m)
  assert.match(text, /quota\.burst +40 +default/)
  assert.match(text, /hedge\.quantile +0\.95 +default/)
  assert.match(text, /hedge\.samplesMin +100 +default/)
})

test('--json prints one JSON object', () => {
  const { code, text } = runExplain('payments>provider.authorize', { json: true })

  const { edges }: { readonly edges: readonly { readonly edge: string }[] } = JSON.parse(text)
  assert.equal(code, 0)
  assert.deepEqual(
    edges.map(({ edge }) => edge),
    ['payments>provider.authorize'],
  )
})

test('an unknown edge is a usage error that lists the available edges', () => {
  const { code, errors } = runExplain('orders>provider')

  assert.equal(code, 2)
  assert.match(errors, /no call edge 'orders>provider'/)
  assert.match(errors, /Available call edges: .*payments>provider/)
})
