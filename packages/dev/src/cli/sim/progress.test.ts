import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Progress } from './progress.ts'

test('without a terminal, the status is written at each interval, even if no run has finished', () => {
  let written = ''
  let pending: (() => void) | undefined
  const output = { isTTY: false, write: (text: string) => (written += text) !== '' }
  const progress = new Progress(output, (_, run) => {
    pending = run
    return () => (pending = undefined)
  })

  pending?.()
  progress.countRuns('shrinking seed 7')()
  pending?.()
  progress.end()
  pending?.()

  assert.equal(
    written.replaceAll(/\d+ s\]/g, 'n s]'),
    '[n s] starting the databases\n[n s] shrinking seed 7, 1 run so far\n',
  )
})
