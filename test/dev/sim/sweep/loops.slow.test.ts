import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepSome } from './sweep-some.ts'

const flow: Flow = async (app) => {
  const startMs = Date.now()
  await app.advance('30d')
  const { prunes, polls } = Object(await (await app.fetch('/rounds')).json())

  assert.ok(Date.now() - startMs >= 30 * 86_400_000)
  assert.ok(prunes > 2 && prunes < 10, `${prunes} prunes`)
  assert.ok(polls > 60 && polls < 500, `${polls} polls`)
}

test("a month is skipped although the application's own loops of timeouts never end", async () => {
  const programs = { app: { entry: new URL('loops/server.ts', import.meta.url) } }

  const { findings } = await sweepSome({ scenario: { programs, flows: { flow } } }, /./)

  assert.deepEqual(findings, [])
})
