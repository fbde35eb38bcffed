import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionShare, type ShareClaim } from './connection-share.ts'

async function settle(): Promise<void> {
  for (let turns = 0; turns < 10; turns += 1) await Promise.resolve()
}

/** Creates the share of a pool, with work that runs until it is ended. */
function setUp(poolSize = 10) {
  const timeouts: (() => void)[] = []
  const timers = { after: (_ms: number, run: () => void) => (timeouts.push(run), () => {}) }
  const share = new ConnectionShare(poolSize, timers)
  const running: { readonly claim: ShareClaim; readonly end: () => void }[] = []
  const run = async (claim: ShareClaim): Promise<void> => {
    const leave = await share.enter(claim, 1_000)
    await new Promise<void>((end) => void running.push({ claim, end }))
    leave()
  }
  return {
    run,
    running,
    timeouts,
    /** Requests 20 places, and returns how many were granted. */
    flood: async (claim: ShareClaim): Promise<number> => {
      for (let n = 0; n < 20; n += 1) void run(claim)
      await settle()
      return running.filter((each) => each.claim === claim).length
    },
  }
}

test('groups-stay-within-their-share: each group leaves room for its neighbors', async () => {
  const { flood } = setUp()

  const granted = [
    await flood({ kind: 'workflows', operation: 'a', account: 'evil' }),
    await flood({ kind: 'workflows', operation: 'a', account: 'acme' }),
    await flood({ kind: 'workflows', operation: 'b' }),
    await flood({ kind: 'events', operation: 'c' }),
    await flood({ kind: 'jobs', operation: 'd' }),
    await flood({ operation: 'request', account: 'evil' }),
  ]

  assert.deepEqual(granted, [5, 1, 1, 1, 0, 3])
})

test('groups-stay-within-their-share: transfers get half of the pool, also anonymous ones', async () => {
  const { flood } = setUp()
  assert.equal(await flood({ operation: 'export', isTransfer: true }), 5)
  assert.equal(await flood({ operation: 'export', account: 'acme', isTransfer: true }), 0)
  assert.equal(await flood({ operation: 'request', account: 'acme' }), 8)
})

test('groups-stay-within-their-share: a pool of one connection admits every kind of work', async () => {
  assert.equal(await setUp(1).flood({ kind: 'events', operation: 'a', account: 'acme' }), 1)
})

test('fewest-connections-go-first: a free place goes to the account that holds the fewest', async () => {
  const { flood, running } = setUp()
  for (const account of ['evil', 'worse', 'acme'])
    await flood({ kind: 'workflows', operation: 'a', account })

  running[0]?.end()
  await settle()

  assert.deepEqual(
    running.slice(6).map(({ claim }) => claim.account),
    ['acme'],
  )
})

test('a wait that times out names the limit, but not the account', async () => {
  const { flood, run, timeouts } = setUp()
  const claim = { kind: 'workflows', operation: 'a', account: 'evil' } as const
  await flood(claim)

  const waiting = run(claim)
  timeouts.at(-1)?.()

  await assert.rejects(waiting, {
    code: 'HF_DB_UNREACHABLE',
    detail: /within 1000 ms: the background work of one tenant or user may use 5 of the pool's 10$/,
  })
})

test('groups-stay-within-their-share, fewest-connections-go-first: an operation with a high concurrency leaves room for requests, and yields to its neighbors', async () => {
  const { flood, running } = setUp()
  const workflow = { kind: 'workflows', operation: 'b' } as const

  const granted = [
    await flood({ kind: 'events', operation: 'a', concurrency: 64 }),
    await flood(workflow),
  ]
  running[0]?.end()
  await settle()

  assert.deepEqual(granted, [9, 0])
  assert.equal(running.at(-1)?.claim, workflow)
})
