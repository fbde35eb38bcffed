/**
 * The commands for operators while `holdfast dev` has the embedded databases open.
 *
 * On a push, `test/core/operate/audit.pg.test.ts` runs the same commands, and `shards-command.system.test.ts` runs
 * one group of them through `holdfast dev`.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { assertAuditedOnce, byCommand, CHANGES } from '../core/operate/changes.ts'
import { folderOf, Office, TOKENS } from '../core/operate/rig.ts'
import { freePorts } from '../support/free-ports.ts'
import { startCommand } from './console-process.ts'

test('each group of commands makes its changes through holdfast dev', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'holdfast-commands-'))
  const environment = { HOLDFAST_DIR: directory.path }
  const adminPort = await freePorts(1)
  await using dev = await startCommand(
    new URL('../../', import.meta.url),
    ['dev', folderOf(true)],
    {
      ...environment,
      ...TOKENS,
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_ADMIN_PORT: String(adminPort),
    },
  )
  const origin = (await dev.call('GET /api/status')).publicOrigin ?? ''
  const adminOrigin = `http://127.0.0.1:${adminPort}`
  const office = new Office({ isSharded: true, origin, adminOrigin, environment })

  // No other process can arrange anything in these databases.
  for (const change of CHANGES.filter(({ arrange }) => arrange === undefined)) {
    await t.test(change.operation, async () =>
      assertAuditedOnce(office, change, { actor: 'ann (token dev)', apply: byCommand(office) }),
    )
  }

  await t.test(
    'an incident report lists them, although nobody has opened the timeline',
    async () => {
      assert.match(
        (await office.cli('incident', '--since', '1h')).out,
        /Requested 'cancel' for the workflow/,
      )
    },
  )
})
