import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Faults } from '../kernel/faults/fault.ts'
import { ShutdownCheck } from '../checks/monitors/shutdown-leaks.ts'
import { Incarnation, Process } from '../kernel/process.ts'
import { Scheduler } from '../kernel/scheduler.ts'
import { Trace } from '../kernel/trace.ts'
import { SimulatedDiscovery } from './discovery.ts'
import { SimulatedNetwork } from './network.ts'

test('a pending discovery lookup is not reported as a leak at shutdown', async () => {
  const seed = 1
  const scheduler = new Scheduler(seed, new Trace({ keepSteps: false }))
  const faults = new Faults({ seed, allowed: [], only: undefined, onInject: () => {} })
  const network = new SimulatedNetwork({ seed, scheduler, faults, monitor: {} })
  const environment = {
    seed,
    scheduler,
    connectNetwork: network.connect.bind(network),
    onCrash: () => {},
    onViolation: () => {},
  }
  const page = new Incarnation(new Process('page', () => {}, environment), 1, environment)
  const origins = new Map([['shelf', ['http://shelf-1', 'http://shelf-2']]])
  const lookups = new SimulatedDiscovery({ seed, scheduler, faults, origins }).createLookups(page)

  void lookups.get('shelf')?.(new AbortController().signal)
  const running = {
    incarnation: page,
    stop: async () => {},
    stats: () => ({ inFlight: 0, permits: [] }),
    inspect: () => assert.fail(),
  }
  const stopping = new ShutdownCheck([running], { scheduler, network, servers: new Map() })
  await scheduler.run({ untilUs: 0, isDone: () => false, afterEvent: () => undefined })

  assert.equal(stopping.isDone, true)
  assert.equal(stopping.violation, undefined)
})
