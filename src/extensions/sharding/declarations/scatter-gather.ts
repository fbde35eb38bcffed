/**
 * Declares a query of a sharded service that reads every shard.
 */
import type { ProjectionReader } from '../../event-sourcing/declarations/projection.ts'
import type { BasePrepareContext, Handler } from '../../../core/model/handler.ts'
import { assertKnownOptions, invalidDeclaration } from '../../../core/model/options.ts'

/** What the `scatter` function receives on each shard. */
export type ScatterContext<PrepareCtx> = Pick<
  PrepareCtx,
  keyof PrepareCtx & ('input' | 'principal' | 'use' | 'log')
> & {
  /** A read-only transaction on one shard. All its statements use one snapshot. */
  readonly tx: PrepareCtx extends BasePrepareContext<infer Tx> ? Tx : never
  /** Finds the version of a projection to read on this shard. Shards can have different ones. */
  readonly projections: ProjectionReader
  /**
   * Returns the SQL condition that every statement needs in its `where` clause. It selects the rows
   * that this shard is responsible for, because a shard also holds copies during and after a move.
   *
   * @param column - The shard key column, such as `'customer_id'` or `'c."customerId"'`.
   */
  readonly owned: (column: string) => string
}

/** The parts of a scatter-gather query. */
export interface ScatterGatherOptions<PrepareCtx, Row, Context, Result> {
  /** The most rows that `scatter` may return from one shard: 1 to 10,000. More fail the query. */
  readonly maxRowsPerShard: number
  /** Reads one shard. It can run more than once on a shard, for different buckets. */
  readonly scatter: (context: ScatterContext<PrepareCtx>) => Promise<readonly Row[]>
  /** Builds the output from the rows of all shards, which are in no particular order. */
  readonly gather: (
    context: Omit<Context, 'tx' | 'workflows' | 'streams' | 'projections'> & {
      readonly rows: Row[]
    },
  ) => Promise<Result> | Result
}

const ROWS_MAX = 10_000

/**
 * Creates the handler of a query that reads all shards in parallel and combines their rows. Each
 * bucket is read exactly once, also while it moves. The shards are read at slightly different
 * times, and the query fails if one of them does.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is invalid. The query fails with HF_HANDLER_FAILED if
 *   a statement of `scatter` does not use `owned`, or if it returns too many rows.
 * @example
 * const Cart = z.object({ total: z.int() })
 * const carts = contract('carts', { largest: query({ input: z.object({}), output: z.array(Cart) }) })
 * service(carts, sharded(database, { tables: { carts: 'customer_id' }, shards: ['a', 'b'] }), {
 *   shardBy: { largest: 'all-shards' },
 *   handlers: {
 *     largest: scatterGather({
 *       maxRowsPerShard: 20,
 *       scatter: async ({ tx, owned }) => {
 *         const text = `select total from carts where ${owned('customer_id')} order by 1 desc limit 20`
 *         return (await tx.query<z.infer<typeof Cart>>(text)).rows
 *       },
 *       gather: ({ rows }) => rows.toSorted((a, b) => b.total - a.total).slice(0, 20),
 *     }),
 *   },
 * })
 */
export function scatterGather<PrepareCtx extends BasePrepareContext, Row, Context, Result>(
  options: ScatterGatherOptions<PrepareCtx, Row, Context, Result>,
): Handler<PrepareCtx, Context, Result> {
  assertKnownOptions('scatterGather', options, ['maxRowsPerShard', 'scatter', 'gather'])
  const { maxRowsPerShard, scatter, gather } = options
  if (!Number.isInteger(maxRowsPerShard) || maxRowsPerShard < 1 || maxRowsPerShard > ROWS_MAX)
    throw invalidDeclaration(
      'scatterGather',
      `maxRowsPerShard must be an integer from 1 to ${ROWS_MAX}, but is ${maxRowsPerShard}`,
    )
  if (typeof scatter !== 'function' || typeof gather !== 'function')
    throw invalidDeclaration('scatterGather', 'scatter and gather must be functions')
  return {
    prepare: undefined,
    scatter: { maxRowsPerShard, read: scatter },
    // The server passes the rows of `scatter` as `prepared`.
    run: (context) => gather({ ...context, rows: context.prepared as Row[] }),
  }
}

/** Returns true if `scatterGather` has created the handler. */
export function isScatterGather(handler: object): boolean {
  return 'scatter' in handler
}
