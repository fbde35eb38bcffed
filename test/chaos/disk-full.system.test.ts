/**
 * Tests the embedded databases on a disk that really fills up, using a small tmpfs in a mount
 * namespace.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { NODE_FLAGS } from '../support/node-options.ts'

/** Large enough for the market's fresh databases. */
const DISK_MEGABYTES = 260

test('a full disk rejects orders with HF_DB_FULL, loses none, and recovers when space is freed', async () => {
  const observed = await runOnSmallDisk('disk-full-program.ts')

  assert.equal(observed.rejected.status, 503, observed.rejected.text)
  assert.match(observed.rejected.text, /HF_DB_FULL/)
  assert.match(observed.rejected.text, /"effect":"none"/)
  assert.equal(observed.livenessStatus, 200, 'the process is still alive')
  assert.equal(
    observed.retryStatus,
    202,
    'the rejected order was accepted with the same idempotency key',
  )
  assert.deepEqual(
    observed.finalStatuses.filter((each) => each !== 'paid'),
    [],
    'every acknowledged order was paid',
  )
  assert.equal(observed.exitCode, 0)
})

interface Observations {
  readonly rejected: { readonly status: number; readonly text: string }
  readonly livenessStatus: number
  readonly retryStatus: number
  readonly finalStatuses: readonly string[]
  readonly exitCode: number
}

/** Runs a program from this folder with a tmpfs mounted, and returns the JSON that it printed. */
async function runOnSmallDisk(program: string): Promise<Observations> {
  const disk = await mkdtemp(join(tmpdir(), 'holdfast-disk-'))
  const script = `mount -t tmpfs -o size=${DISK_MEGABYTES}m tmpfs "$1" && shift && exec "$@"`
  const namespace =
    process.getuid?.() === 0 ? ['--mount'] : ['--user', '--map-root-user', '--mount']
  const path = join(import.meta.dirname, program)
  const command = [process.execPath, ...NODE_FLAGS, path, disk]
  const args = [...namespace, 'sh', '-c', script, 'sh', disk, ...command]
  const child = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit'] })
  let printed = ''
  child.stdout.on('data', (chunk: Buffer) => (printed += chunk.toString()))
  const [code] = (await once(child, 'close')) as [number | null]
  await rm(disk, { recursive: true, force: true })
  assert.equal(code, 0, 'the program exited successfully')
  const observed: Observations = JSON.parse(printed)
  return observed
}
