/**
 * The SQL with which the simulator places buckets and checks their ownership.
 */

/** The statements, each for one shard. The directory is on the first shard. */
export const SHARD_SIMULATOR_SQL = {
  /** One row, with a column for each state that lists its buckets, separated by commas. */
  selectBuckets: (states: readonly string[]): string =>
    `select ${states
      .map(
        (state) =>
          `array_to_string(array_agg(bucket order by bucket) filter (where state = '${state}'), ',') as ${state}`,
      )
      .join(', ')} from hf.shard_bucket`,
  /** One row for each event that a cut-over holds back. */
  selectHeldEvents: 'select from hf.move_outbox',
  selectUnfinishedMoves: 'select id from hf.move where finished_at is null',
  selectRoutes: 'select bucket::int, shard from hf.shard_route',
  /** Makes the directory name the shard `$1` for every bucket. */
  routeAllBuckets: 'update hf.shard_route set shard = $1, epoch = epoch + 1 where shard <> $1',
  /** Makes the shard that has the directory own every bucket. */
  ownAllBuckets: `insert into hf.shard_bucket (bucket, state, epoch)
    select bucket, 'owned', epoch from hf.shard_route
    on conflict (bucket) do update set state = excluded.state, epoch = excluded.epoch`,
  disownAllBuckets: `update hf.shard_bucket set state = 'moved'`,
}
