/** Checks that neither the Kubernetes guide nor the Compose file starts a release whose migration has failed. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { generateCompose } from '../../../packages/dev/src/deploy/index.ts'
import { recipe } from '../../support/recipes.ts'
import { shop } from './project/system.ts'

/** Each `get` prints the next line of the file `polls` as two Jobs. The last line repeats. */
const KUBECTL = `#!/bin/sh
echo "$*" >> calls
case "$*" in
  $FAILING_CALL) exit 1 ;;
  apply*) ;;
  'get --no-headers -f kubernetes/3-migrations.yaml')
    set -- $(head -n "$(grep -c '^get' calls)" polls | tail -n 1)
    echo "ledger-migrate-0123456789   $1   0/1   5s   5s"
    echo "orders-migrate-0123456789   $2   0/1   5s   5s" ;;
  *) exit 1 ;;
esac`

/** Runs the guide's block without `-e`, as a terminal would. `failingCall` is a shell pattern. */
function release(polls: readonly string[], failingCall = '') {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-release-'))
  writeFileSync(join(folder.path, 'kubectl'), KUBECTL, { mode: 0o755 })
  writeFileSync(join(folder.path, 'sleep'), '#!/bin/sh\n', { mode: 0o755 })
  writeFileSync(join(folder.path, 'polls'), polls.join('\n'))
  const script = recipe('services/containers.md', '4-services.yaml')
  const { status, stdout } = spawnSync('sh', ['-c', script], {
    cwd: folder.path,
    env: { PATH: folder.path + delimiter + process.env['PATH'], FAILING_CALL: failingCall },
    encoding: 'utf8',
  })
  const calls = readFileSync(join(folder.path, 'calls'), 'utf8')
  const outcome = {
    status,
    polls: calls.match(/^get/gm)?.length ?? 0,
    isRolledOut: calls.includes('4-services.yaml'),
  }
  return { outcome, stdout }
}

test('the guide rolls out a release when all migrations have succeeded', () => {
  const { outcome } = release(['Running Running', 'Complete Running', 'Complete Complete'])

  assert.deepEqual(outcome, { status: 0, polls: 3, isRolledOut: true })
})

test('the guide stops as soon as a migration has failed, and names its Job', () => {
  for (const other of ['Running', 'Complete']) {
    const { outcome, stdout } = release(['Running Running', `${other} Failed`])

    assert.deepEqual(outcome, { status: 1, polls: 2, isRolledOut: false })
    assert.match(stdout, /^orders-migrate-\w+ +Failed/)
  }
})

test('the guide stops if a migration does not finish', () => {
  const { outcome } = release(['Complete Running'])

  assert.deepEqual(outcome, { status: 1, polls: 300, isRolledOut: false })
})

test('the guide stops if kubectl fails', () => {
  for (const call of ['apply*1-namespace*', 'apply*3-migrations*', 'get*']) {
    const { status, isRolledOut } = release(['Complete Complete'], call).outcome

    assert.deepEqual({ status, isRolledOut }, { status: 1, isRolledOut: false }, call)
  }
})

test('Compose starts a service only after the migrations of all services have succeeded', () => {
  const { services }: { services: Record<string, { depends_on?: object }> } = parse(
    generateCompose(shop, {}, '.').files['compose.yaml'] ?? '',
  )
  const names = ['orders', 'stock-levels']
  const expected = Object.fromEntries(
    names.map((name) => [`${name}-migrate`, { condition: 'service_completed_successfully' }]),
  )

  for (const name of names) assert.deepEqual(services[name]?.depends_on, expected)
})
