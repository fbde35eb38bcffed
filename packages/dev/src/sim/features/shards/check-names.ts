/**
 * The names of the built-in checks of sharded services, and the advice that their reports give.
 */

const SUFFIXES = {
  ownRows: 'uses only rows of its own bucket',
  oneOwner: 'has at most one owner for each bucket',
  movable: 'can move its buckets',
  settled: 'has an owner and a route for each bucket after its moves',
  noLeftovers: 'leaves no rows on a shard that does not own them',
} as const

type ShardCheck = keyof typeof SUFFIXES

const PROTOCOL_ADVICE =
  'Look at the moves in the trace. Holdfast itself guarantees this, unless a failover has lost commits.'

const ADVICE: Readonly<Record<ShardCheck, string>> = {
  ownRows:
    'Look at that statement: it gives a different result once the buckets are on different shards. Restrict it to the shard key, or use an event or a scatter-gather query (docs/services/sharding.md).',
  movable:
    'Look at the reason above. `holdfast shards move` would refuse the move in the same way. A failover that has lost commits can leave an earlier move unfinished.',
  oneOwner: PROTOCOL_ADVICE,
  settled: PROTOCOL_ADVICE,
  noLeftovers: PROTOCOL_ADVICE,
}

/** Returns the name of a check, such as `cart.add uses only rows of its own bucket`. */
export function nameShardCheck(subject: string, check: ShardCheck): string {
  return `${subject} ${SUFFIXES[check]}`
}

/** Returns the line of the failure summary that says where to look, if this is such a check. */
export function adviseOnShardCheck(name: string): string | undefined {
  const advice = new Map<string, string>(Object.entries(ADVICE))
  const [check = ''] = Object.entries(SUFFIXES).find(([, suffix]) => name.endsWith(suffix)) ?? []
  return advice.get(check)
}
