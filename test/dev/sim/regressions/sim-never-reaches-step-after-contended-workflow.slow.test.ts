/** The exploration gets back to a state whose request has used up a seeded row. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system, workflow } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const db = sql({
  migrations: new URL('./sim-never-reaches-step-after-contended-workflow/', import.meta.url),
})
const Id = z.object({ leaseId: z.uuid() })
const SET_STATUS = 'update leases set status = $2 where id = $1'

const fleet = contract('fleet', {
  request: command({
    input: z.object({ machineId: z.string() }),
    output: Id,
    idempotencyKey: 'from-caller',
  }),
  boot: command({ input: Id, refuses: { notReady: z.object({}) }, idempotencyKey: 'from-caller' }),
  abandon: command({ input: Id, idempotencyKey: 'from-caller' }),
})

const createLease = (hasBug: boolean) =>
  workflow({
    name: 'lease',
    input: Id.extend({ machineId: z.string() }),
    id: ({ leaseId }) => leaseId,
    events: { booted: z.object({}) },
    async run(w, { leaseId, machineId }) {
      await w.transaction(
        'assign',
        async ({ tx }) => {
          const { rowCount } = await tx.query(
            'update machines set lease_id = $1 where id = $2 and lease_id is null',
            [leaseId, machineId],
          )
          if (rowCount === 0) w.abort('busy')
          await tx.query(SET_STATUS, [leaseId, 'ready'])
        },
        {
          compensate: ({ tx }) =>
            tx.query('update machines set lease_id = null where lease_id = $1', [leaseId]),
        },
      )
      if (!(await w.wait('boot', 'booted', { timeout: '20m' }))) w.abort('unused')
      // Every run that gets here meets the bug, without a fault or a race.
      await w.transaction(
        'run',
        async ({ tx }) =>
          void (await tx.query(hasBug ? SET_STATUS.replace('leases', 'leses') : SET_STATUS, [
            leaseId,
            'running',
          ])),
      )
    },
    onCompensated: ({ tx, id }) => tx.query(SET_STATUS, [id, 'ended']),
  })

const createFleet = (lease: ReturnType<typeof createLease>) =>
  service(fleet, db, {
    workflows: [lease],
    handlers: {
      async request({ tx, input, workflows }) {
        const { rows } = await tx.query<{ leaseId: string }>(
          `insert into leases (machine_id, status) values ($1, 'new') returning id as "leaseId"`,
          [input.machineId],
        )
        const row = rows[0] ?? assert.fail()
        await workflows.start(lease, { ...input, ...row })
        return row
      },
      async boot({ tx, input, workflows, refuse }) {
        const { rowCount } = await tx.query(`${SET_STATUS} and status = 'ready'`, [
          input.leaseId,
          'booting',
        ])
        if (rowCount === 0) return refuse.notReady({})
        await workflows.send(lease, input.leaseId, 'booted', {})
        return undefined
      },
      abandon: async ({ input, workflows }) => void (await workflows.cancel(lease, input.leaseId)),
    },
  })

async function explore(hasBug: boolean) {
  const options = { seeds: 1, onlyStage: 'serial' }
  return simulate(system('app', { services: [createFleet(createLease(hasBug))] }), options)
}

test('an error in the step after the first wait is found', async () => {
  const { violations } = await explore(true)

  assert.match(violations[0]?.detail ?? '', /"leses" does not exist/)
})

test('the second request succeeds without the error', async () => {
  const { violations, exercised } = await explore(false)

  assert.deepEqual(violations, [])
  assert.ok(exercised?.operations?.['fleet.boot'])
})
