/**
 * A run that slept across a deploy stored NULL, because a field of a saved result was renamed, and that passed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'
import { publish } from '../sweep/images/jobs.ts'

const folder = new URL('../sweep/images/', import.meta.url)
const flow: Flow = (app) => app.workflows.start(publish, { id: crypto.randomUUID() })

test('a row that neither release writes by itself is reported', async () => {
  const wanted = /replaces the previous/
  const { findings } = await sweepCase(folder, flow, {
    wanted,
    hasBug: true,
    previousEntry: new URL('previous.ts', folder),
  })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /^\+ worker.images .*"width":null/m,
  )
  assert.deepEqual(
    (
      await sweepCase(folder, flow, {
        wanted,
        hasBug: false,
        previousEntry: new URL('previous.ts', folder),
      })
    ).findings,
    [],
  )
})
