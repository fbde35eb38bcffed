/** `examples/payouts` runs unchanged on distributed tables, while its processes and the cluster's servers crash. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startPayouts } from '../chaos/payouts-fleet.ts'
import { type CitusNode, startCitus } from '../support/citus-cluster.ts'
import { eventually } from '../support/eventually.ts'

const BALANCE = 1_000_000

/** The tables of the example's `schema.sql`, with the distribution column in each primary key. */
const SCHEMA = [
  'create table public.accounts (id text primary key, balance integer not null check (balance >= 0))',
  "select create_distributed_table('accounts', 'id')",
  `create table public.payouts (
    id uuid default gen_random_uuid(),
    account text not null,
    iban text not null,
    cents integer not null check (cents > 0),
    status text not null default 'pending',
    approved_by text,
    reason text,
    primary key (account, id))`,
  "select create_distributed_table('payouts', 'account')",
  'alter table payouts add foreign key (account) references accounts',
]

const UNFINISHED = `
  (select 1 from hf.outbox limit 1)
  union all (select 1 from hf.waiting_event limit 1)
  union all (select 1 from hf.job where expires_at is null and name not like '%remindApprovers' limit 1)`

// These also match a commit in one phase, so that the test shows the damage if Holdfast no longer asks for two.
const DECISION = /PREPARE TRANSACTION|COMMIT\0/
const COMMIT = /COMMIT(\0| PREPARED)/

async function restart(nodes: readonly CitusNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.crash()))
  await Promise.all(nodes.map((node) => node.start()))
}

test('each payout is paid once, although processes crash and commits are lost', async (t) => {
  // Only Holdfast finishes a commit that a worker has missed.
  await using citus = await startCitus({ settings: 'fsync = off\ncitus.recover_2pc_interval = -1' })
  for (const statement of SCHEMA) await citus.query(statement)
  await using resources = new AsyncDisposableStack()
  const fleet = await startPayouts(resources, citus.coordinator.url)
  await fleet.deploy('v1')

  const accepted: { id: string; account: string; cents: number }[] = []
  let requests = 0

  /** Repeats a request with the same key until it is accepted. Each payout has its own amount. */
  async function pay(): Promise<void> {
    const cents = (requests += 1)
    const account = cents % 2 === 0 ? 'ada' : 'grace'
    accepted.push({ id: await eventually(() => fleet.pay(account, cents)), account, cents })
  }

  async function verify(): Promise<void> {
    await eventually(async () => (await citus.query(UNFINISHED)).length === 0, 'all work has ended')
    await citus.query('select recover_prepared_transactions()')
    const expected = accepted.toSorted((a, b) => a.cents - b.cents)
    assert.deepEqual(
      await citus.query('select id, account, cents, status from payouts order by cents'),
      expected.map((each) => Object.assign({ status: 'paid' }, each)),
    )
    const { transfers, mails } = await fleet.readLedger()
    assert.deepEqual(
      transfers.toSorted((a, b) => a.cents - b.cents),
      expected.map(({ cents }) => ({ iban: `DE${cents}`, cents })),
    )
    assert.deepEqual(
      mails.map(({ to, text }) => `${to} ${text}`).toSorted(),
      expected.map(({ id, account }) => `${account} Payout ${id}: paid`).toSorted(),
    )
    assert.deepEqual(
      await citus.query('select id, balance from accounts order by id'),
      ['ada', 'grace'].map((id) => ({
        id,
        balance: expected.reduce(
          (sum, each) => sum - (each.account === id ? each.cents : 0),
          BALANCE,
        ),
      })),
    )
  }

  const REQUEST = /INSERT INTO public\.payouts/
  const RESERVATION = /UPDATE public\.accounts/

  for (const [name, write] of Object.entries({ request: REQUEST, reservation: RESERVATION }))
    await t.test(`a message is lost at each point of the commit of a ${name}`, async () => {
      for (const at of [DECISION, COMMIT])
        for (const loses of ['request', 'response'] as const) {
          await Promise.all([citus.observe(write).then(() => citus.inject({ at, loses })), pay()])
          // A transaction that was prepared and then aborted keeps its locks until the recovery of Citus has run.
          if (at === DECISION)
            await eventually(async () => {
              await citus.query('select recover_prepared_transactions()')
              return (await citus.query(UNFINISHED)).length === 0
            })
          await verify()
        }
    })

  let withheld = 0

  /** Withholds the commit of `write` from its worker until `disturb` releases it or ends. */
  async function withholdCommit(
    write: RegExp,
    disturb: (release: () => void) => Promise<unknown>,
  ): Promise<void> {
    const fault = async (): Promise<void> => {
      await citus.observe(write)
      const lost = citus.inject({ at: COMMIT, loses: 'request' })
      const release = citus.block(/COMMIT PREPARED/, () => (withheld += 1))
      await lost.then(() => disturb(release)).finally(release)
    }
    await Promise.all([fault(), pay()])
    await verify()
  }

  await t.test('a run does not start while the commit of its row is withheld', () =>
    withholdCommit(REQUEST, async () => {
      const paid = (await fleet.readLedger()).transfers.length
      // Each of Holdfast's waits sends the commit once more, so this outlasts several of them.
      const enough = withheld + 5
      await eventually(
        async () => withheld >= enough || (await fleet.readLedger()).transfers.length > paid,
      )
      assert.equal((await fleet.readLedger()).transfers.length, paid)
    }),
  )

  await t.test('the workers crash between the two phases', () =>
    withholdCommit(RESERVATION, () => restart(citus.workers)),
  )

  await t.test('the coordinator crashes between the two phases', () =>
    withholdCommit(REQUEST, () => restart([citus.coordinator])),
  )

  await t.test('the application is killed between the two phases of a request', () =>
    withholdCommit(REQUEST, () => fleet.kill().then(() => fleet.deploy('v1'))),
  )

  await t.test('the application is killed between the two phases of a reservation', () =>
    withholdCommit(RESERVATION, async (release) => {
      await fleet.kill()
      // The example's `schema.sql` inserts the locked account, so it starts only after the recovery of Citus.
      release()
      await citus.query('select recover_prepared_transactions()')
      await fleet.deploy('v1')
    }),
  )
})
