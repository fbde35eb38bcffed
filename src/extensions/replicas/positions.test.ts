import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BeatHistory } from './beat-history.ts'
import {
  formatToken,
  includes,
  parseToken,
  type PositionToken,
  type WalPosition,
} from '../../calls/positions/token.ts'
import { PositionSession } from '../../calls/positions/session.ts'
import { judgePosition } from './timelines.ts'

const token = (text: string): PositionToken => parseToken(text) ?? assert.fail(text)
const at = (timeline: number, lsn: bigint): WalPosition => ({
  kind: 'wal',
  cluster: '7',
  timeline,
  lsn,
})

test('token-size-is-bounded: a token keeps the 32 most recently changed services', () => {
  const session = new PositionSession()
  session.setLatest(Array.from({ length: 40 }, (_, index) => `s${index}`))

  assert.deepEqual(
    [session.token.size, session.token.has('s7'), session.token.has('s8')],
    [32, false, true],
  )
  assert.equal(parseToken(`${formatToken(session.token)},more=latest`), undefined)
})

test('lsns-compare-within-one-timeline: a position does not include one of another timeline or cluster, whatever their LSNs', () => {
  const required = [at(2, 20n), at(1, 20n), at(3, 20n), { ...at(2, 20n), cluster: '8' }]

  assert.deepEqual(
    required.map((each) => includes(at(2, 30n), each)),
    [true, false, false, false],
  )
})

test('concurrent-reports-keep-later-position: the slower response of a hedged call does not move the position back', () => {
  const session = new PositionSession(token('a=7.1.1'))
  const sent = session.token
  session.absorb(token('a=7.1.20'), sent)
  session.absorb(token('a=7.1.f'), sent)

  assert.equal(formatToken(session.token), 'a=7.1.20')
})

test('concurrent-reports-keep-later-position: a read does not resolve a write that ended after the read began', () => {
  const session = new PositionSession(token('a=latest'))
  const sent = session.token
  session.absorb(token('a=latest'), sent)
  session.absorb(token('a=7.1.f'), sent)

  assert.equal(formatToken(session.token), 'a=latest')
})

test("caller-positions-are-never-echoed: a caller's own entries are not reported back", () => {
  const session = new PositionSession(token('a=7.1.ffff,b=7.1.1'))
  session.absorb(token('b=7.1.1'), session.token)

  assert.equal(formatToken(session.changes()), 'b=7.1.1')
})

test('a position survives only up to the promotion, or else up to the last heartbeat', () => {
  const timelines = [
    { timeline: 1, lsn: 10n, promotedAtLsn: undefined },
    { timeline: 2, lsn: 30n, promotedAtLsn: 20n },
    { timeline: 4, lsn: 90n, promotedAtLsn: 80n },
  ]
  const isLost = (position: WalPosition): boolean =>
    judgePosition(position, at(4, 100n), timelines)?.error.code === 'HF_POSITION_LOST'

  assert.deepEqual([at(1, 20n), at(1, 21n), at(2, 30n), at(2, 31n), at(3, 1n)].map(isLost), [
    false,
    true,
    false,
    true,
    true,
  ])
})

test('staleness grows without new beats, and a beat of another timeline proves nothing', () => {
  const history = new BeatHistory(1_000)
  const beat = { id: 'one', timeline: 1, beat: 5n, lsn: 0n }
  history.record(beat, 1_000)

  assert.deepEqual([history.stalenessMs(beat, 9_000), history.lagMs(beat, 9_000)], [8_000, 0])
  assert.equal(history.stalenessMs({ ...beat, beat: 4n }, 1_000), Infinity)
  assert.equal(history.stalenessMs({ ...beat, id: 'two', beat: 9n }, 1_000), Infinity)
})
