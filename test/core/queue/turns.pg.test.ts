/** A tenant's single event, job or run waits for only a few items of another tenant's backlog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventRig } from '../../conformance/work-queue/event-rig.ts'
import { TRANSPORTS } from '../../conformance/work-queue/event-transports.ts'
import { KINDS } from '../../conformance/work-queue/kinds.ts'
import { range, tenant, WorkRig } from '../../conformance/work-queue/rig.ts'
import { postgres } from '../../support/databases.ts'

const BACKLOG = range(1_000).map(String)
const WORK_MS = 100

/** This includes the items that start before the quiet tenant submits its own. */
const AHEAD_MAX = 250

async function assertShortWait(rig: EventRig | WorkRig): Promise<void> {
  const started = rig.takeStarted()
  while (!started.includes('quiet') && rig.time.nowMs < 10_000) {
    await rig.time.advance(WORK_MS)
    started.push(...rig.takeStarted())
  }
  const ahead = started.indexOf('quiet')
  assert.ok(ahead > 0 && ahead <= AHEAD_MAX, `its position is ${ahead} of ${started.length}`)
}

for (const transport of TRANSPORTS)
  test(`a tenant's event through ${transport.name} waits for little of another tenant's backlog`, async () => {
    await using rig: EventRig = await EventRig.open(postgres, transport, {
      run: () => rig.time.sleep(WORK_MS),
    })
    for (let from = 0; from < BACKLOG.length; from += 50)
      await rig.emit(BACKLOG.slice(from, from + 50).join(' '), tenant('busy'))
    await rig.emit('quiet', tenant('quiet'))
    await assertShortWait(rig)
  })

for (const kind of KINDS)
  for (const hasKeys of [true, false])
    test(`a tenant's ${kind.name} wait for little of another tenant's backlog, ${hasKeys ? 'with' : 'without'} keys`, async () => {
      await using rig: WorkRig = await WorkRig.open(postgres, kind, {
        ...(hasKeys && { concurrency: { maxPerKey: 1 } }),
        run: () => rig.time.sleep(WORK_MS).then(() => 'done' as const),
      })
      const toItem = (label: string) => (hasKeys ? { label, key: label } : { label })
      await rig.enqueue(BACKLOG.map(toItem), tenant('busy'))
      await rig.enqueue([toItem('quiet')], tenant('quiet'))
      await assertShortWait(rig)
    })
