/** The line that a finding prints for `allow` silences that finding, and no other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Allow, type Flow, sweep } from 'holdfast-dev/sim'
import { createClub, FLOWS } from './club.ts'
import { sweepSome } from './sweep-some.ts'
import { type Bug, createTheater, theater } from './theater/system.ts'

interface Case {
  readonly bug: Bug
  readonly flow: Flow
  readonly wanted: RegExp
  readonly detail: RegExp
  readonly allowed: readonly [option: keyof Allow, name: string]
}

const SEAT = { show: 'faust', seats: 1 }

const CASES: readonly Case[] = [
  {
    bug: 'unlocked-seats',
    flow: async (app) => {
      await app.client(theater).book(SEAT)
      await app.client(theater).book(SEAT)
    },
    wanted: /2\) arrives while .* before `update shows/,
    detail: /theater\.shows.* every serial order/,
    allowed: ['races', 'theater.book: theater.shows.seats'],
  },
  {
    bug: 'repeated-charge',
    flow: (app) => app.client(theater).donate({ donationId: 'd1', cents: 100 }),
    wanted: /the response to the call bank.charge/,
    detail: /the effects at bank differ/,
    allowed: ['calls', 'bank.charge'],
  },
  {
    bug: 'kept-seats',
    flow: (app) => app.client(theater).sponsor(SEAT),
    wanted: /'charge' of sponsoring is refused/,
    detail: /theater\.shows\.seats is still off by -1/,
    allowed: ['leftovers', 'theater.shows.seats'],
  },
  {
    bug: 'expired-hold',
    flow: (app) => app.client(theater).reserve({ id: 'h1', show: 'faust' }),
    wanted: /gets a 503 for 120 s/,
    detail: /the rows of theater\.shows differ/,
    allowed: ['data', 'theater.shows.seats'],
  },
]

async function findFirst({ flow, wanted }: Case, bug?: Bug, allow: Allow = {}) {
  const target = { system: createTheater(bug), scenario: { flows: { flow }, allow } }
  return (await sweepSome(target, wanted)).findings[0]
}

for (const each of CASES) {
  test(`${each.bug} is found, but not after the fix or with the printed line`, async () => {
    const [option, name] = each.allowed

    const finding = await findFirst(each, each.bug)

    assert.match(finding?.detail ?? 'no finding', each.detail)
    assert.ok(finding?.evidence.at(-1)?.endsWith(`allow: { ${option}: ['${name}'] }`))
    assert.equal(await findFirst(each), undefined)
    assert.equal(await findFirst(each, each.bug, { [option]: [name] }), undefined)
  })
}

const club = createClub(FLOWS.donate, 'registers-instance', 'ignores-key')
const WANTED = /restarts|response to the call bank.example POST \/charges is lost$/

test('the suggested line hides the harmless table, and the double charge is still found', async () => {
  const before = await sweepSome({ scenario: club }, WANTED)
  const allow = { data: ['club.instances'] }
  const after = await sweepSome({ scenario: { ...club, allow } }, WANTED)

  assert.equal(before.findings.length, 2)
  assert.match(
    before.findings[1]?.evidence.at(-1) ?? '',
    /allow: \{ data: \['club.instances'\] \}$/,
  )
  assert.deepEqual(after.findings, before.findings.slice(0, 1))
  assert.deepEqual(after.disturbances, before.disturbances)
})

test('`allow.effects` is refused', async () => {
  const allow = Object({ effects: ['POST /donations'] })

  await assert.rejects(sweep({ ...club, allow }), /has no option 'effects'/)
})
