import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from '../faults/fault.ts'
import { Stopping } from '../monitors/shutdown-leaks.ts'
import { Incarnation, Process } from '../process/process.ts'
import { Schedule } from '../time/scheduler.ts'
import { Trace } from '../trace.ts'
import { Directory } from './discovery.ts'
import { SimulatedNetwork } from './network.ts'

test('what a directory has yet to answer is nothing that a service keeps when it stops', async () => {
  const seed = 1
  const schedule = new Schedule(seed, new Trace({ keeps: false }))
  const faults = new Faults({ seed, allowed: [], only: undefined, note: () => {} })
  const network = new SimulatedNetwork({ seed, schedule, faults, ledger: {} })
  const surroundings = {
    seed,
    schedule,
    networkOf: network.of.bind(network),
    died: () => {},
    violated: () => {},
  }
  const page = new Incarnation(new Process('page', () => {}, surroundings), 1, surroundings)
  const origins = new Map([['shelf', ['http://shelf-1', 'http://shelf-2']]])
  const lookups = new Directory({ seed, schedule, faults, origins }).lookupsOf(page)

  void lookups.get('shelf')?.(new AbortController().signal)
  const running = {
    incarnation: page,
    stop: async () => {},
    ledger: () => ({ inFlight: 0, permits: [] }),
  }
  const stopping = new Stopping([running], { schedule, network, servers: new Map() })
  await schedule.run({ untilUs: 0, isOver: () => false, between: () => undefined })

  assert.equal(stopping.isOver, true)
  assert.equal(stopping.breach, undefined)
})
