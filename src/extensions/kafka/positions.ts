/**
 * Stores a service's positions in one topic, in its own database (ADR 0095).
 *
 * Kafka deletes the offsets of a group that has been inactive for a week, and does not rewind them
 * when the consumer's database is restored. Either would skip or repeat messages silently.
 *
 * Invariants:
 *   positions-change-by-comparison: A position changes only from the value that the caller has read. A consumer that
 *     has lost its partition, or whose database has lost commits, therefore has to read it again.
 *   first-positions-are-stored-together: The first positions of a topic are stored together. A partition that is added
 *     later starts at 0.
 */
import { assert } from '../../core/base/errors/assert.ts'
import type { Database } from '../../core/db/database.ts'
import type { Statement } from '../../core/db/connection.ts'
import type { Subscription } from '../../core/model/subscription.ts'

/** A place in a partition. */
export interface Position {
  readonly partition: number
  readonly topicId: string
  /** The offset of the next message. */
  readonly offset: bigint
  /** The leader epoch of the message before it, or -1 if that is unknown. */
  readonly epoch: number
}

/** A change of a position. */
export interface Move {
  readonly from: Position
  readonly to: Position
}

/** A position, and what an operator has decided about it. */
export interface StoredPosition extends Position {
  readonly isStopped: boolean
  readonly isLossAccepted: boolean
  /** Messages before this offset are older than a subscription that has not consumed any yet. Otherwise -1. */
  readonly maySkipTo: bigint
  readonly acceptedPartitions: number
  /** When the position was last stored, or `null` if that is unknown. */
  readonly confirmedAtMs: number | null
}

/** Each partition has its own reader, and together they must leave connections for requests. */
const SHARE = { operation: 'kafka positions', kind: 'events' } as const
const CONNECTION_WAIT_MS = 10_000

const OF_TOPIC = 'edge = $1 and topic = $2'
const MOVES = `json_to_recordset($3::text::json) as move(number int, from_topic_id text, from_offset bigint, to_topic_id text, to_offset bigint, to_epoch int)`
const IS_AT_START = `${OF_TOPIC} and (partition, topic_id, next_offset) = (number, from_topic_id, from_offset)`

const toJson = (moves: readonly Move[]): string =>
  JSON.stringify(
    moves.map(({ from, to }) => ({
      number: from.partition,
      from_topic_id: from.topicId,
      from_offset: String(from.offset),
      to_topic_id: to.topicId,
      to_offset: String(to.offset),
      to_epoch: to.epoch,
    })),
  )

/** The rows of one topic. Every method throws HF_DB_*. */
export class TopicPositions {
  readonly #database: Database
  readonly #key: readonly string[]
  readonly #event: string | null

  constructor(
    database: Database,
    {
      edge,
      name,
      subscription,
    }: { readonly edge: string; readonly name: string; readonly subscription?: Subscription },
  ) {
    this.#database = database
    this.#key = [edge, name]
    this.#event = subscription ? `${subscription.event.contract}.${subscription.event.name}` : null
  }

  /** Records the current number of partitions, and returns the accepted number. */
  async recordPartitionCount(count: number): Promise<number> {
    const [row] = await this.#query<{ accepted: number }>(
      `insert into hf.kafka_topic (edge, topic, partitions, accepted_partitions, event) values ($1, $2, $3, $3, $4)
       on conflict (edge, topic) do update set partitions = $3 returning accepted_partitions as accepted`,
      [count, this.#event],
    )
    assert(row !== undefined, 'an upsert returns its row')
    return row.accepted
  }

  /**
   * Adds the missing positions. A new subscription starts at `offsets` (first-positions-are-stored-together), and the
   * partitions now end at `ends`.
   */
  async initialize(
    topicId: string,
    offsets: readonly bigint[],
    ends: readonly bigint[],
  ): Promise<void> {
    await this.recordPartitionCount(offsets.length)
    await this.#query(
      `insert into hf.kafka_position (
         edge, topic, partition, topic_id, next_offset, may_skip_to, confirmed_offset, confirmed_at)
       select $1, $2, ordinal - 1, $3, case when is_new then start else 0 end, case when is_new then last else -1 end,
         case when is_new then start else 0 end, now()
       from unnest($4::bigint[], $5::bigint[]) with ordinality as given(start, last, ordinal),
         (select not exists (select from hf.kafka_position where ${OF_TOPIC}) as is_new) as subscription
       where start is not null on conflict do nothing`,
      [topicId, offsets.map(String), ends.map(String)],
    )
  }

  /** Returns `undefined` if the database has been restored to a time before `initialize`. */
  async read(partition: number): Promise<StoredPosition | undefined> {
    const [row] = await this.#query<
      Omit<StoredPosition, 'offset' | 'maySkipTo'> & Record<'offset' | 'maySkipTo', string>
    >(
      `select partition, topic_id as "topicId", next_offset::text as offset, leader_epoch as epoch,
         problem is not null as "isStopped", is_loss_accepted as "isLossAccepted",
         may_skip_to::text as "maySkipTo", accepted_partitions as "acceptedPartitions",
         case when confirmed_offset = next_offset then date_part('epoch', confirmed_at) * 1000 end as "confirmedAtMs"
       from hf.kafka_position join hf.kafka_topic using (edge, topic) where ${OF_TOPIC} and partition = $3`,
      [partition],
    )
    return row && { ...row, offset: BigInt(row.offset), maySkipTo: BigInt(row.maySkipTo) }
  }

  /** Returns a value that a failover keeps, and in which the databases of two deployments differ. */
  async readDatabaseIdentity(): Promise<string> {
    const { rows } = await this.#database.query<{ id: string }>(
      'select identity as id from hf.restore',
    )
    return rows[0]?.id ?? ''
  }

  /** Returns a query that selects a row if all of these are still the stored positions. */
  selectIfAt(positions: readonly Position[]): Statement {
    const text = `select from hf.kafka_position, ${MOVES} where ${IS_AT_START} having count(*) = $4`
    const moves = toJson(positions.map((from) => ({ from, to: from })))
    return { text, params: [...this.#key, moves, positions.length], isPlannedOnce: true }
  }

  /** Moves positions and clears their problems. Returns the partitions that were at `from`, and have moved. */
  async move(moves: readonly Move[]): Promise<ReadonlySet<number>> {
    const rows = await this.#query<{ partition: number }>(
      `update hf.kafka_position set topic_id = to_topic_id, next_offset = to_offset, leader_epoch = to_epoch,
         problem = null, is_lost = false, is_loss_accepted = false, may_skip_to = -1,
         confirmed_offset = to_offset, confirmed_at = now()
       from ${MOVES} where ${IS_AT_START} returning partition`,
      [toJson(moves)],
    )
    return new Set(rows.map(({ partition }) => partition))
  }

  /** Records why a partition cannot continue. */
  async recordProblem(at: Position, problem: string, isLost: boolean): Promise<void> {
    await this.#query(
      `update hf.kafka_position set problem = $4, is_lost = $5 from ${MOVES} where ${IS_AT_START}`,
      [toJson([{ from: at, to: at }]), problem, isLost],
    )
  }

  /** Records the end of a partition, from which its lag is computed. */
  async recordEnd(partition: number, offset: bigint): Promise<void> {
    await this.#query(
      `update hf.kafka_position set end_offset = $4 where ${OF_TOPIC} and partition = $3 and end_offset <> $4`,
      [partition, String(offset)],
    )
  }

  async #query<Row extends object>(
    text: string,
    params: readonly unknown[],
  ): Promise<readonly Row[]> {
    const run = async (): Promise<readonly Row[]> =>
      (await this.#database.query<Row>(text, [...this.#key, ...params])).rows
    const leave = await this.#database.share?.enter(SHARE, CONNECTION_WAIT_MS)
    return run().finally(leave)
  }
}
