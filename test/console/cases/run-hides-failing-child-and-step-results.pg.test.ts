/** A run showed neither the results of its steps, nor the ID and the error of a child that kept failing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../support/command-line.ts'
import { openStoredWork } from '../stored-work.ts'
import { eventually } from '../../support/eventually.ts'

const retry = ['1ms', '1ms', '1h'] as const
const options = { input: z.string(), id: (id: string) => id }

function callVendor(id: string): void {
  if (id === 'c1') throw new Error('The vendor answered 503.')
}

const check = job({
  name: 'check',
  input: z.string(),
  retry,
  run: ({ input }) => callVendor(input),
})
const review = workflow({
  name: 'review',
  ...options,
  run: (w, id) => w.step('ask', () => callVendor(id), { retry }),
})
const claim = workflow({
  name: 'claim',
  ...options,
  events: { approved: z.object({ by: z.string() }) },
  async run(w, id) {
    await w.step('reserve', () => 'reference-4711')
    await w.wait('approval', 'approved', { timeout: '1h' })
    const items = [...Array.from({ length: 25 }, (_, index) => `ok${index}`), id]
    await Promise.all([w.child('check', check, id), w.fanOut('reviews', review, { items })])
  },
})

test('workflows show prints results, events, and the ID, attempts and error of a child', async (t) => {
  const { start, operate, environment } = await openStoredWork(t)
  const worker = await start({ jobs: [check], workflows: [claim, review] })
  await worker.workflows.start(claim, 'c1')
  await worker.workflows.send(claim, 'c1', 'approved', { by: 'grace' })
  await eventually(async () => {
    const { children } = await operate('workflows.show', { name: 'claim', id: 'c1' })
    const failing = children.filter(
      (each) => each.unfinished === 1 && each.items[0]?.attempts === 3,
    )
    return failing.length === 2
  })
  const [child] = (await worker.jobs.list(check)).items
  await worker.drain()

  const { out } = await runCli(['workflows', 'show', 'claim', 'c1'], environment, 'docs')

  assert.match(out, /reserve.*\n +result +"reference-4711"/)
  assert.match(out, /approval.*\n +event approved +{"by":"grace"}/)
  assert.match(out, new RegExp(`check +${child?.id} +retrying +3 unsuccessful.*answered 503`))
  assert.match(
    out,
    /1 unfinished, 25 completed.*\n.*review +c1 +retrying +3 unsuccessful.*answered 503/,
  )
})
